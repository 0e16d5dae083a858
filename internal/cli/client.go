package cli

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/localtier"
)

// How long commands go on while no server answers, or none says whose a shard is: a
// takeover takes a while, and somebody waits at a terminal. Followers run for days.
const (
	commandPatience = 15 * time.Second
	followPatience  = 10 * time.Minute
)

// clientFlags are how a command calls writers and readers.
type clientFlags struct {
	server string
	caller callerFlags
}

func (c *clientFlags) register(f *pflag.FlagSet, server, what string) {
	f.StringVar(&c.server, "server", server, what)
	c.caller.register(f)
}

// clientConfig is what every client of this process is made with: who it is to others, and
// what it tells while it waits.
func (a *app) clientConfig(caller *callerFlags) (client.Config, error) {
	me, err := caller.open()
	if err != nil {
		return client.Config{}, err
	}
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.MaxIdleConnsPerHost = idleConnections
	cfg := a.clientWarnings()
	cfg.HTTP = &http.Client{Transport: unsent{hintTransport{me.transport(t), a.hint}}}
	cfg.Token, cfg.Patience, cfg.PartitionTxn = me.token, commandPatience, httpapi.ExplicitTxn
	return cfg, nil
}

// clientWarnings has the callbacks by which a client warns the user, with or without a server.
func (a *app) clientWarnings() client.Config {
	return client.Config{
		OnRetry:           a.warnRetry,
		OnLongerRetention: a.warnLongerRetention,
		OnNoSeverity:      func(string) { a.warnNoSeverity() },
		OnUncertain:       func(string) { a.warnUncertain() },
		OnOpenTransaction: func(string) { a.warnIncomplete(errStoppedAtTransaction) },
	}
}

func (a *app) warnRetry(op string, err error) {
	if isOverQuota(err) && a.warnedOverQuota.Swap(true) {
		return // a long command waits for its token's limit after every batch
	}
	clear := ""
	if isTerminal(a.err) {
		clear = "\r\x1b[K" // the line may have a progress bar
	}
	fmt.Fprintf(a.err, "%sstrandline: %s: retrying: %s\n", clear, op, printable.Text(err.Error()))
}

func isOverQuota(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && p.Code == broker.CodeOverQuota
}

var errStoppedAtTransaction = errors.New("the read stopped at an open Kafka transaction; retry when it has ended, or see strandline transactions list")

// warnIncomplete prints its warning once per command.
func (a *app) warnIncomplete(cause error) {
	if a.asOf != "" && errors.Is(cause, errStoppedAtTransaction) {
		cause = errors.New("the read stopped at a Kafka transaction that is open in this snapshot; read a later snapshot, or use the catalog")
	}
	if !a.warnedIncomplete.Swap(true) {
		fmt.Fprintf(a.err, "strandline: warning: recent rows may be missing: %s\n", printable.Text(cause.Error()))
	}
}

// unsent tells the client what this process refuses to send.
type unsent struct{ http.RoundTripper }

func (u unsent) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := u.RoundTripper.RoundTrip(r)
	if errors.Is(err, errPlainToken) {
		err = client.NotSent(err)
	}
	return resp, err
}

// newClient is a client of some servers' URLs.
func (a *app) newClient(servers string, caller *callerFlags) (*client.Client, error) {
	return a.newClientWith(servers, caller, commandPatience)
}

func (a *app) newClientWith(servers string, caller *callerFlags, patience time.Duration) (*client.Client, error) {
	cfg, err := a.clientConfig(caller)
	if err != nil {
		return nil, err
	}
	cfg.URL, cfg.Patience = servers, patience
	c, err := client.New(cfg)
	if err != nil {
		return nil, usage("--server: %w", err)
	}
	return c, nil
}

// exitOfCode maps the stable problem codes to exit codes; other 503s are unavailable.
var exitOfCode = map[string]int{
	"invalid-name": exitUsage, "invalid-request": exitUsage, "not-owner": exitNotOwner,
	"fenced": exitFenced, "corrupt": exitDamage, "lost": exitDamage, "halted": exitDamage,
	"open-transaction": exitUnavailable,
}

// exitOfClient is the exit code of what a client said; false: it did not.
func exitOfClient(err error) (int, bool) {
	var p *client.Problem
	switch {
	case errors.Is(err, client.ErrIncomplete):
		return exitUnavailable, true
	case errors.As(err, &p):
		if code, ok := exitOfCode[p.Code]; ok {
			return code, true
		}
		if errors.Is(p, client.ErrUnavailable) {
			return exitUnavailable, true
		}
		return exitFailed, true
	case errors.Is(err, client.ErrConfig):
		return exitUsage, true
	case errors.Is(err, client.ErrUnreachable), errors.Is(err, client.ErrUnknown), errors.Is(err, client.ErrCut):
		return exitUnavailable, true
	case errors.Is(err, client.ErrOrder):
		return exitDamage, true
	}
	return 0, false
}

// asked adds what to do to a client's error.
func asked(err error) error {
	var cert *tls.CertificateVerificationError
	var shaken *client.HandshakeError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &shaken):
		return fmt.Errorf("%w; %s", err, afterHandshake(shaken))
	case errors.As(err, &cert):
		return fmt.Errorf("%w; pass the server's CA with --ca, and use a host name from its certificate", err)
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%w; the server does not use TLS: use an http:// URL", err)
	case errors.Is(err, client.ErrUnknown):
		return fmt.Errorf("%w; check whether it took effect before retrying", err)
	case errors.Is(err, client.ErrIncomplete) && !errors.Is(err, client.ErrUnpublished): // which has advice
		return fmt.Errorf("%w; see strandline status, or use --published to read without those rows", err)
	case errors.Is(err, client.ErrUnreachable):
		return fmt.Errorf("%w; is strandline up or writer running there?", err)
	case lacksValidToken(err):
		return fmt.Errorf("%w; pass a token with --token-from FILE, or set %s", err, tokenVariable)
	}
	return err
}

// lacksValidToken reports whether a server wants a token, and the error does not name the flag for it yet.
func lacksValidToken(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && p.Status == http.StatusUnauthorized && !strings.Contains(err.Error(), "--token-from")
}

// afterHandshake is what to do where a server did not let this process in.
func afterHandshake(e *client.HandshakeError) string {
	switch {
	case e.NoCertificate():
		return "the server requires a client certificate: set --client-cert and --client-key, signed by a CA in its --tls-client-ca"
	case e.BadCertificate():
		return "the server rejected the client certificate: --client-cert and --client-key must be valid now and signed by a CA in its --tls-client-ca"
	default:
		return "check the TLS version and the URL's host name; if the server requires a client certificate, set --client-cert and --client-key"
	}
}

// asSequence gives a producer's refusal the type that localtier's callers know.
func asSequence(err error, p localtier.Producer) error {
	var said *client.Problem
	if errors.As(err, &said) && errors.Is(said, client.ErrSequence) && said.Expect != nil {
		return errors.Join(&localtier.SequenceError{Producer: p.ID, Sequence: p.Sequence, Expect: *said.Expect}, err)
	}
	return err
}

// idleConnections is how many connections to one server a command keeps open.
const idleConnections = 8
