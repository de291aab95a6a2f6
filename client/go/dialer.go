// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"holdfast.example/holdfast/internal/socket"
)

const (
	maxResponseBytes = 64 << 20
	// A fixed window turns off gRPC's bandwidth probes, which add a ping to most round trips.
	windowBytes = 1 << 20
)

// connection is a gRPC channel to one of the configured addresses.
type connection struct {
	*grpc.ClientConn
	address string
	dialed  socket.Candidate
	socket  atomic.Pointer[socket.Conn] // the latest; nil until it has connected
}

func (c *connection) candidate() socket.Candidate {
	if s := c.socket.Load(); s != nil {
		return s.Candidate()
	}
	return c.dialed
}

// goingAway reports whether a connection that carries a stream has got a GOAWAY. gRPC shows that
// only as a change of state.
func (c *connection) goingAway() bool {
	return c.GetState() == connectivity.Idle && !c.socket.Load().Cut()
}

// awaitGoAway is goingAway after the next change of state. A stream can work before the state is Ready.
func (c *connection) awaitGoAway(ctx context.Context) bool {
	return c.WaitForStateChange(ctx, connectivity.Connecting) && c.WaitForStateChange(ctx, connectivity.Ready) && c.goingAway()
}

// connect returns the connection's state once it is ready or has failed, or after the timeout.
func (c *connection) connect(ctx context.Context, timeout time.Duration) connectivity.State {
	state := c.GetState()
	if state == connectivity.Ready {
		return state
	}
	ctx, cancel := withRunningTimeout(ctx, timeout)
	defer cancel()
	for ; state == connectivity.Idle || state == connectivity.Connecting; state = c.GetState() {
		if c.Connect(); !c.WaitForStateChange(ctx, state) {
			return c.GetState()
		}
	}
	return state
}

// dialer connects to the configured daemons, staying with one until it fails.
type dialer struct {
	config    Config
	token     bearerToken
	sockets   *socket.Dialer
	connected atomic.Bool // whether any daemon has ever responded
}

func newDialer(config Config) (*dialer, error) {
	d := &dialer{config: config, token: bearerToken{config.Token, config.TokenFile}, sockets: socket.NewDialer(config.Addresses)}
	for _, address := range config.Addresses {
		if _, err := d.transport(address); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalidArgument, err)
		}
	}
	if d.token.isSet() {
		if _, err := d.token.read(); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalidArgument, err)
		}
	}
	return d, nil
}

// with runs use on a new connection, so that a load balancer can pick another daemon each time.
func (d *dialer) with(use func(*connection) error) error {
	conn, err := d.dial(d.sockets.Preferred())
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := use(conn); err != nil {
		d.sockets.Avoid(conn.candidate())
		return fmt.Errorf("%w (daemon %s)", err, conn.address)
	}
	return nil
}

// round returns how many attempts it takes to try every candidate.
func (d *dialer) round() int { return d.sockets.Len() }

// attemptTimeout leaves time for the other addresses if one is silent.
func (d *dialer) attemptTimeout() time.Duration {
	total := d.config.ConnectTimeout
	return max(total/time.Duration(d.round()), min(total, time.Second))
}

// explain adds advice to the error of a client that has never reached a daemon.
func (d *dialer) explain(err error) error {
	if d.connected.Load() || !errors.Is(err, ErrUnavailable) {
		return err
	}
	return fmt.Errorf("%w; no daemon was reached at %s: start holdfastd, or set HOLDFAST_ADDRESS or Config.Addresses",
		err, strings.Join(d.config.Addresses, ", "))
}

// retryPeriod is short for a client that has never connected, whose address is probably wrong.
func (d *dialer) retryPeriod(wait time.Duration) time.Duration {
	if d.connected.Load() {
		return max(wait, d.config.ConnectTimeout)
	}
	return d.config.ConnectTimeout
}

// dial returns a connection that connects on first use. TLS verifies the address's name, whatever the IP address.
func (d *dialer) dial(candidate socket.Candidate) (_ *connection, err error) {
	conn := &connection{dialed: candidate, address: d.sockets.Address(candidate)}
	conn.ClientConn, err = d.channel(conn.address, func(ctx context.Context, _ string) (net.Conn, error) {
		s, err := d.sockets.Dial(ctx, candidate)
		if err != nil {
			return nil, err
		}
		conn.socket.Store(s)
		return s, nil
	})
	if err != nil {
		d.sockets.Avoid(candidate)
		// The settings were valid at first: the files may be in the middle of a rotation.
		return nil, fmt.Errorf("%w: %w (daemon %s)", ErrUnavailable, err, conn.address)
	}
	return conn, nil
}

func (d *dialer) channel(address string, connect func(context.Context, string) (net.Conn, error)) (*grpc.ClientConn, error) {
	transport, err := d.transport(address)
	if err != nil {
		return nil, err
	}
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(transport),
		grpc.WithContextDialer(connect),
		grpc.WithNoProxy(),
		grpc.WithDisableRetry(),
		grpc.WithStaticStreamWindowSize(windowBytes),
		grpc.WithStaticConnWindowSize(windowBytes),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponseBytes)),
	}
	if d.token.isSet() {
		options = append(options, grpc.WithPerRPCCredentials(d.token))
	}
	if !isUnix(address) {
		address = "passthrough:///" + address
	}
	return grpc.NewClient(address, options...)
}

func isUnix(address string) bool {
	path, ok := strings.CutPrefix(address, "unix:///")
	return ok && path != ""
}

func (d *dialer) transport(address string) (credentials.TransportCredentials, error) {
	if isUnix(address) {
		return insecure.NewCredentials(), nil
	}
	host, port, _ := net.SplitHostPort(address)
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || host == "" || strings.ContainsAny(host, "/ ") {
		return nil, fmt.Errorf("address %q is neither HOST:PORT nor unix:///path", address)
	}
	switch c := d.config; {
	case c.TLS != nil:
		return credentials.NewTLS(c.TLS), nil
	case c.TLSCA != "":
		return loadTLS(c)
	case c.TLSCert != "" || c.TLSKey != "":
		return nil, errors.New("TLSCert and TLSKey require TLSCA")
	case d.token.isSet() && !isLoopback(host):
		return nil, fmt.Errorf("a bearer token for %s requires TLS", address)
	}
	return insecure.NewCredentials(), nil
}

func loadTLS(c Config) (credentials.TransportCredentials, error) {
	pem, err := os.ReadFile(c.TLSCA)
	if err != nil {
		return nil, fmt.Errorf("TLSCA: %w", err)
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: c.TLSServerName}
	if !config.RootCAs.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("TLSCA: no PEM certificate in %s", c.TLSCA)
	}
	if c.TLSCert != "" || c.TLSKey != "" {
		pair, err := tls.LoadX509KeyPair(c.TLSCert, c.TLSKey)
		if err != nil {
			return nil, fmt.Errorf("TLSCert and TLSKey: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return credentials.NewTLS(config), nil
}

// bearerToken implements [credentials.PerRPCCredentials].
type bearerToken struct{ value, file string }

func (t bearerToken) isSet() bool { return t != bearerToken{} }

func (t bearerToken) read() (string, error) {
	token := t.value
	if t.file != "" {
		content, err := os.ReadFile(t.file)
		if err != nil {
			return "", fmt.Errorf("token file: %w", err)
		}
		token = string(content)
	}
	token = strings.TrimSpace(token)
	if token == "" && t.file != "" {
		return "", fmt.Errorf("token file: %s is empty", t.file)
	}
	if !isPrintableWord(token) {
		return "", errors.New("the bearer token must be one word of printable ASCII")
	}
	return token, nil
}

func (t bearerToken) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	token, err := t.read()
	if err != nil {
		// The file was valid at first, and may be in the middle of a rotation.
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return map[string]string{"authorization": "Bearer " + token}, nil
}

// RequireTransportSecurity defers to dialer.transport, which also permits local plaintext.
func (bearerToken) RequireTransportSecurity() bool { return false }

// withProcessMetadata tells the daemon this process's host and id, by which operators find a holder.
func withProcessMetadata(ctx context.Context) context.Context {
	ctx = metadata.AppendToOutgoingContext(ctx, "holdfast-client-pid", strconv.Itoa(os.Getpid()))
	if host, err := os.Hostname(); err == nil && isPrintableWord(host) {
		ctx = metadata.AppendToOutgoingContext(ctx, "holdfast-client-host", host)
	}
	return ctx
}

func isPrintableWord(text string) bool {
	return isPrintable(text) && !strings.Contains(text, " ")
}

func isPrintable(text string) bool {
	return text != "" && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}

// backoff pauses for up to a second, with jitter. It returns false if ctx ends first.
func backoff(ctx context.Context, attempt int, limit time.Duration) bool {
	half := min(25*time.Millisecond<<min(attempt, 5), 500*time.Millisecond)
	select {
	case <-time.After(min(half+rand.N(half), limit)):
		return true
	case <-ctx.Done():
		return false
	}
}
