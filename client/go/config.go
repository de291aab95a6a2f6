// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// NoTTL as [Config.TTL] asks for a session that needs no heartbeats, which is the protocol's TTL 0.
// On a direct connection, a stalled process then keeps its keys until it releases them, ends, or
// reaches their max hold. It excludes [Config.ReconnectGrace].
const NoTTL time.Duration = -1

// NoMaxHold as [Config.MaxHold] lets locks last without limit.
const NoMaxHold time.Duration = -1

const defaultTTL = 10 * time.Second

// Config configures a [Client]. An empty field takes the environment variable or default shown.
type Config struct {
	// Addresses lists daemons on one store as HOST:PORT or unix:///path. They are tried in order.
	// HOLDFAST_ADDRESS (comma-separated), or 127.0.0.1:7420.
	Addresses []string
	// Namespace contains the client's keys. HOLDFAST_NAMESPACE, or the daemon's default.
	Namespace string
	// Name appears in `holdfast sessions`. The default is the program's name.
	Name string

	// TTL is how long the daemon keeps the locks of a silent client, or [NoTTL]. The default is 10 s.
	TTL time.Duration
	// ReleaseOnDisconnect ends the locks with their connection, so that the keys of a killed remote
	// client do not wait for its TTL. A broken connection or a daemon crash then loses the locks, and
	// the next holder can start before this one has stopped. It excludes ReconnectGrace.
	ReleaseOnDisconnect bool
	// ReconnectGrace lets locks outlast a broken connection for this long, if that is more than the TTL.
	// They also stay held for this long if the process is killed, even on a direct connection.
	ReconnectGrace time.Duration
	// ConnectTimeout is how long to try to reach a daemon. Once the client has connected, an acquire
	// keeps trying for its whole wait if that is longer. The default is 5 s.
	ConnectTimeout time.Duration
	// BackgroundRelease makes a release return without waiting for the daemon. It still reports a known
	// loss, and this client's later calls find the key free. Another process can find it busy for one
	// more round trip. Call [Client.Close] before the program ends.
	BackgroundRelease bool

	// TLSCA is a PEM file that enables TLS for TCP addresses and verifies the daemon. HOLDFAST_TLS_CA.
	TLSCA string
	// TLSCert and TLSKey are PEM files for mutual TLS, read for each connection.
	// HOLDFAST_TLS_CERT and HOLDFAST_TLS_KEY.
	TLSCert, TLSKey string
	// TLSServerName is the name in the daemon's certificate. HOLDFAST_TLS_SERVER_NAME, or the host.
	TLSServerName string
	// TLS replaces the four fields above.
	TLS *tls.Config

	// Token is a bearer token. It requires TLS, loopback or a Unix socket. HOLDFAST_AUTH_TOKEN.
	Token string
	// TokenFile holds a bearer token and is read for each call. It overrides Token. HOLDFAST_AUTH_TOKEN_FILE.
	TokenFile string

	// Logger receives warnings about lost locks and broken connections. The default is [slog.Default].
	Logger *slog.Logger

	// MaxHold is the default of [WithMaxHold], or [NoMaxHold]. The default is the daemon's, 3 minutes.
	MaxHold time.Duration
}

func (c Config) resolve(getenv func(string) string) (Config, error) {
	c.Addresses = slices.Clone(c.Addresses)
	if len(c.Addresses) == 0 {
		for address := range strings.SplitSeq(cmp.Or(getenv("HOLDFAST_ADDRESS"), "127.0.0.1:7420"), ",") {
			c.Addresses = append(c.Addresses, strings.TrimSpace(address))
		}
	}
	for i, address := range c.Addresses {
		if path, ok := strings.CutPrefix(address, "unix:/"); ok && !strings.HasPrefix(path, "/") {
			c.Addresses[i] = "unix:///" + path
		}
	}
	c.Namespace = cmp.Or(c.Namespace, getenv("HOLDFAST_NAMESPACE"))
	c.Name = cmp.Or(c.Name, fmt.Sprintf("%.30s (Go)", strings.ToValidUTF8(filepath.Base(os.Args[0]), "?")))
	c.TTL = cmp.Or(c.TTL, defaultTTL)
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, 5*time.Second)
	c.TLSCA = cmp.Or(c.TLSCA, getenv("HOLDFAST_TLS_CA"))
	c.TLSCert = cmp.Or(c.TLSCert, getenv("HOLDFAST_TLS_CERT"))
	c.TLSKey = cmp.Or(c.TLSKey, getenv("HOLDFAST_TLS_KEY"))
	c.TLSServerName = cmp.Or(c.TLSServerName, getenv("HOLDFAST_TLS_SERVER_NAME"))
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if c.Token == "" && c.TokenFile == "" {
		c.Token, c.TokenFile = getenv("HOLDFAST_AUTH_TOKEN"), getenv("HOLDFAST_AUTH_TOKEN_FILE")
	}
	if min(c.finiteTTL(), c.ReconnectGrace, c.ConnectTimeout) < 0 {
		return c, fmt.Errorf("%w: TTL, ReconnectGrace and ConnectTimeout must not be negative", ErrInvalidArgument)
	}
	if c.MaxHold < NoMaxHold {
		return c, fmt.Errorf("%w: MaxHold must not be negative", ErrInvalidArgument)
	}
	if c.ReconnectGrace > 0 && (c.ReleaseOnDisconnect || c.TTL == NoTTL) {
		return c, fmt.Errorf("%w: ReconnectGrace excludes ReleaseOnDisconnect and NoTTL", ErrInvalidArgument)
	}
	return c, cmp.Or(checkSessionTime("TTL", c.finiteTTL()), checkSessionTime("ReconnectGrace", c.ReconnectGrace),
		checkText("namespace", c.Namespace, 64), checkText("name", c.Name, 128))
}

// withDefaults puts the client's defaults before the options of a lock.
func (c Config) withDefaults(options []Option) []Option {
	if c.MaxHold == 0 {
		return options
	}
	return append([]Option{WithMaxHold(max(c.MaxHold, 0))}, options...)
}

// finiteTTL returns the TTL, or the default in place of NoTTL.
func (c Config) finiteTTL() time.Duration {
	if c.TTL == NoTTL {
		return defaultTTL
	}
	return c.TTL
}

func checkSessionTime(field string, d time.Duration) error {
	if d != 0 && (d < 2*time.Second || d > 10*time.Minute) {
		return fmt.Errorf("%w: %s must be from 2s to 10m, not %v", ErrInvalidArgument, field, d)
	}
	return nil
}
