package access

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"
)

// HostConfig lists the names of a server, besides localhost and the machine's host name.
type HostConfig struct {
	// Names may have ports, which are ignored.
	Names []string
	// Certified reports whether the server's certificate has a name. It may be nil.
	Certified func(name string) bool
	// Dotless admits every name without a dot. A container cannot list the names under which its
	// network knows it, and no public site has such a name.
	Dotless bool
}

// Hosts decides which Host headers a server without authentication accepts. A web page can point its
// own name at the server's address (DNS rebinding), and the browser then treats the server as part of
// that site. Only the Host header shows this. A nil *Hosts accepts every name.
type Hosts struct {
	cfg     HostConfig
	log     *slog.Logger
	logging rate.Sometimes
}

// NewHosts returns the rule for all listeners of a server.
func NewHosts(cfg HostConfig, log *slog.Logger) *Hosts {
	names := []string{"localhost"}
	if machine, err := os.Hostname(); err == nil {
		names = append(names, hostName(machine))
	}
	for _, name := range cfg.Names {
		names = append(names, hostName(name))
	}
	cfg.Names = names
	return &Hosts{cfg: cfg, log: log, logging: rate.Sometimes{First: refusalsAtOnce, Interval: time.Minute}}
}

var validHostName = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*\.?$`)

// CheckHostName validates a name that an operator admits.
func CheckHostName(name string) error {
	if !validHostName.MatchString(name) && !isAddress(name) {
		return errors.New("use a host name like logs.example.com, without a scheme, port or wildcard")
	}
	return nil
}

// hostName returns the name or address in HOST or HOST:PORT, in the form in which names are compared.
func hostName(authority string) string {
	if strings.HasPrefix(authority, "[") && strings.HasSuffix(authority, "]") {
		authority = authority[1 : len(authority)-1]
	} else if host, _, err := net.SplitHostPort(authority); err == nil {
		authority = host
	}
	return strings.ToLower(strings.TrimSuffix(authority, "."))
}

func isAddress(name string) bool {
	_, err := netip.ParseAddr(name)
	return err == nil
}

// accepts admits any address, because an address cannot be rebound, and port forwarding hides which
// ones lead here. It also admits a request without a Host, which a probe may send but no browser does.
func (h *Hosts) accepts(name string) bool {
	if name == "" || slices.Contains(h.cfg.Names, name) || isAddress(name) {
		return true
	}
	if h.cfg.Dotless && !strings.Contains(name, ".") {
		return true
	}
	return h.cfg.Certified != nil && h.cfg.Certified(name)
}

// Check returns an error unless a Host header or gRPC authority names this server.
func (h *Hosts) Check(authority string) error {
	if h == nil {
		return nil
	}
	name := hostName(authority)
	if h.accepts(name) {
		return nil
	}
	err := fmt.Errorf("the request is for the host %.253q, and a server without authentication accepts only its own names; "+
		"use its IP address, or start it with that name in --allow-host, or with --token-file", name)
	h.logging.Do(func() { h.log.Warn("refused a request for another host", "error", err) })
	return err
}

// Guard refuses requests that fail Check.
func (h *Hosts) Guard(next http.Handler) http.Handler {
	if h == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := h.Check(r.Host); err != nil {
			writeProblem(w, problem{Status: http.StatusForbidden, Code: "forbidden", Title: "unknown host name", Detail: err.Error()})
			return
		}
		next.ServeHTTP(w, r)
	})
}
