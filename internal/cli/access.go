package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/base/filewatch"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/tlsfiles"
)

// accessFlags say who may call a server, and over what.
type accessFlags struct {
	tokens   string
	tls      tlsfiles.Config
	profiles bool
	hosts    allowedHosts
}

func (f *accessFlags) register(fs *pflag.FlagSet) {
	f.registerGuards(fs)
	fs.BoolVar(&f.profiles, "pprof", false, "serve Go's profiles at /debug/pprof/ to unlimited admin tokens; without --token-file, only on a loopback address")
}

// registerGuards adds the flags of every listener.
func (f *accessFlags) registerGuards(fs *pflag.FlagSet) {
	fs.StringVar(&f.tokens, "token-file", "", "file of accepted bearer tokens (see strandline token); reloaded on change")
	fs.StringVar(&f.tls.Cert, "tls-cert", "", "PEM certificate chain for serving TLS; reloaded on change")
	fs.StringVar(&f.tls.Key, "tls-key", "", "PEM private key for --tls-cert")
	fs.StringVar(&f.tls.ClientCA, "tls-client-ca", "", "require client certificates signed by a CA in this PEM file; reloaded on change")
	f.hosts.register(fs)
}

// validate joins every fault.
func (f *accessFlags) validate() error {
	if err := f.tls.Validate(); err != nil {
		return fmt.Errorf("--tls-cert, --tls-key, --tls-client-ca: %w", err)
	}
	return f.hosts.validate()
}

func (f *accessFlags) authenticates() bool { return f.tokens != "" || f.tls.ClientCA != "" }

// exposed says why an address must not be served: what reaches it would not be
// authenticated, or a token would be read on the way. Nil: it may.
func (f *accessFlags) exposed(flag, address string) error {
	missing := f.missing(address)
	if missing == "" {
		return nil
	}
	return fmt.Errorf("%s %s is not loopback, and %s; or pass --allow-remote if a proxy provides authentication and TLS", flag, address, missing)
}

// missing is what would make an address that is not loopback safe; empty: nothing.
func (f *accessFlags) missing(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil || loopback(host) {
		return "" // whoever validates the address complains about it
	}
	authenticated, encrypted := f.authenticates(), f.tls.Cert != ""
	switch {
	case !authenticated && !encrypted:
		return "there is neither authentication nor TLS: use --token-file or --tls-client-ca, and --tls-cert with --tls-key"
	case !authenticated:
		return "there is no authentication: use --token-file or --tls-client-ca"
	case !encrypted:
		return "tokens would be sent in the clear: set --tls-cert and --tls-key"
	}
	return ""
}

// openAccess is what the flags' files say, followed while the process runs. Its fields
// are nil where a flag is not given.
type openAccess struct {
	tokens   *access.Tokens
	tls      *tlsfiles.Server
	hosts    *access.Hosts
	profiles bool
}

// open reads the files.
func (f *accessFlags) open(at reach, log *slog.Logger) (_ *openAccess, err error) {
	o := &openAccess{profiles: f.profiles}
	if f.tokens != "" {
		if o.tokens, err = access.Open(f.tokens, log, filewatch.Start); err != nil {
			return nil, usage("--token-file: %w", err)
		}
	}
	if f.tls.Cert != "" {
		if o.tls, err = tlsfiles.Open(f.tls, log); err != nil {
			return nil, errors.Join(usage("%w", err), o.Close())
		}
	}
	o.hosts = f.hostRule(o.tls, at, log)
	return o, nil
}

// Close ends what follows the files.
func (o *openAccess) Close() error {
	var errs []error
	if o.tokens != nil {
		errs = append(errs, o.tokens.Close())
	}
	if o.tls != nil {
		errs = append(errs, o.tls.Close())
	}
	return errors.Join(errs...)
}

// say tells at the start who can reach an address, and loudly if that is everybody.
func (f *accessFlags) say(log *slog.Logger, address string) {
	if missing := f.missing(address); missing != "" {
		log.Warn("--allow-remote is set: serving a non-loopback address without authentication or without TLS", "address", address, "missing", missing)
		return
	}
	if !f.authenticates() {
		log.Info("no authentication: any user on this machine can connect", "address", address)
	}
}

// httpTLS is the TLS of an HTTP listener; nil: none.
func (o *openAccess) httpTLS() *tls.Config {
	if o.tls == nil {
		return nil
	}
	return o.tls.HTTP()
}

// around puts what the flags ask for around a process's routes. What follows the files
// ends with the process's other parts.
func (f *accessFlags) around(s *surroundings, at reach, log *slog.Logger) error {
	o, err := f.open(at, log)
	if err != nil {
		return err
	}
	s.access, s.tls = o, o.httpTLS()
	if o.tokens != nil {
		s.guard = o.tokens.GuardScope
	}
	s.parts = append(s.parts, func(ctx context.Context) error {
		<-ctx.Done()
		return o.Close()
	})
	return nil
}
