// SPDX-License-Identifier: Apache-2.0

package holdfasttest

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

var (
	// shortPath matches a folder under which a socket's path fits sun_path and needs no escaping in an address.
	shortPath = regexp.MustCompile(`^/[\w./-]{0,60}$`)
	// daemonSetting matches the environment entries that would configure the daemon.
	daemonSetting = regexp.MustCompile(`^(HOLDFAST_|LISTEN_|NOTIFY_SOCKET=)`)
)

// daemon is a holdfastd process and the folder of its socket, store and log.
type daemon struct {
	folder string
	cmd    *exec.Cmd
	stdin  io.Closer // the daemon exits when the system closes this, so it must stay reachable
}

// startDaemon returns when the daemon is serving. An empty binary is looked up in PATH.
func startDaemon(binary string, flags []string) (*daemon, error) {
	path, err := exec.LookPath(cmp.Or(binary, "holdfastd"))
	if err != nil {
		return nil, fmt.Errorf("holdfasttest: %w; put holdfastd in PATH, set HOLDFAST_TEST_BINARY to its path, "+
			"or set HOLDFAST_TEST_ADDRESS to a running daemon", err)
	}
	parent := os.TempDir()
	if !shortPath.MatchString(parent) {
		parent = "/tmp"
	}
	folder, err := os.MkdirTemp(parent, "holdfast-")
	if err != nil {
		return nil, fmt.Errorf("holdfasttest: %w", err)
	}
	d := &daemon{folder: folder}
	d.cmd = exec.Command(path, slices.Concat([]string{
		"--listen=" + d.address(), "--store=memory:" + filepath.Join(folder, "state"), "--no-grace", "--exit-on-stdin-close",
	}, flags)...)
	d.cmd.Env = append([]string{}, slices.DeleteFunc(os.Environ(), daemonSetting.MatchString)...) // nil would inherit
	if err := d.run(); err != nil {
		log, _ := os.ReadFile(d.logPath()) // missing if the error is about that file
		return nil, errors.Join(fmt.Errorf("holdfasttest: %s did not start: %w\n%s", path, err, log), d.stop())
	}
	return d, nil
}

func (d *daemon) address() string { return "unix://" + filepath.Join(d.folder, "holdfast.sock") }

func (d *daemon) logPath() string { return filepath.Join(d.folder, "log") }

func (d *daemon) run() error {
	log, err := os.Create(d.logPath())
	if err != nil {
		return err
	}
	defer log.Close()
	d.cmd.Stderr = log
	if d.stdin, err = d.cmd.StdinPipe(); err != nil {
		return err
	}
	stdout, err := d.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := d.cmd.Start(); err != nil {
		return err
	}
	ready := make(chan error, 1)
	go func() {
		ready <- awaitServing(stdout)
		_, _ = io.Copy(io.Discard, stdout) // a full pipe would block the daemon
	}()
	select {
	case err := <-ready:
		return err
	case <-time.After(timeout):
		return fmt.Errorf("it was not serving after %v", timeout)
	}
}

func awaitServing(stdout io.Reader) error {
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "serving: ") {
			return nil
		}
	}
	return errors.New("it exited")
}

func (d *daemon) stop() error {
	if d.cmd.Process != nil {
		// The store is discarded, so there is nothing to shut down. Both calls fail if it has exited.
		_ = d.cmd.Process.Kill()
		_ = d.cmd.Wait()
	}
	return os.RemoveAll(d.folder)
}
