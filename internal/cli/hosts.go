package cli

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/tlsfiles"
)

// allowedHosts is the value of --allow-host.
type allowedHosts []string

func (h *allowedHosts) register(fs *pflag.FlagSet) {
	fs.StringSliceVar((*[]string)(h), "allow-host", nil, "comma-separated host names to accept without authentication, besides IP addresses and the server's own names")
}

func (h *allowedHosts) validate() error {
	var errs []error
	for _, name := range *h {
		if err := access.CheckHostName(name); err != nil {
			errs = append(errs, fmt.Errorf("--allow-host %q: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

// reach is where a server listens or is advertised, and whether --allow-remote is set.
type reach struct {
	addresses []string
	remote    bool
}

// hostRule returns the Host headers that a server accepts. With authentication that is all of
// them, because a browser sends no credentials to another site's name.
func (f *accessFlags) hostRule(files *tlsfiles.Server, at reach, log *slog.Logger) *access.Hosts {
	if f.authenticates() {
		return nil
	}
	cfg := access.HostConfig{Names: slices.Concat(at.addresses, f.hosts), Dotless: at.remote}
	if files != nil {
		cfg.Certified = files.HasName
	}
	return access.NewHosts(cfg, log)
}

// advertisedHost is empty without --advertise.
func (l *listenFlags) advertisedHost() string {
	u, err := url.Parse(l.advertise)
	if err != nil { // validate reports it
		return ""
	}
	return u.Host
}

// newHTTPServer is the server of every HTTP listener.
func (o *openAccess) newHTTPServer(routes http.Handler, log *slog.Logger) *http.Server {
	server := httpapi.NewServer(o.hosts.Guard(routes), log)
	if o.tls != nil {
		server.ConnState = o.tls.TrackHTTP
	}
	return server
}
