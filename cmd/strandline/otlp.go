package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/spf13/pflag"
	"google.golang.org/grpc/metadata"

	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/memlimit"
	"github.com/strandline/strandline/internal/otlp"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// otlpFlags are the knobs of logs that come by OTLP: POST /v1/logs, and gRPC.
type otlpFlags struct {
	grpc, attribute, stream  string
	ack                      string
	keepRepeats, deduplicate bool
	maxBody                  sizeFlag
	caller                   callerFlags
}

func (o *otlpFlags) register(f *pflag.FlagSet) {
	f.StringVar(&o.grpc, "otlp-grpc", "", "listen address for OTLP logs over gRPC, such as 127.0.0.1:4317 (default: only HTTP, at POST /v1/logs)")
	f.StringVar(&o.attribute, "otlp-stream-attribute", otlp.DefaultAttribute, "attribute that names a log record's stream; looked up on the resource, then the scope, then the record")
	f.StringVar(&o.stream, "otlp-default-stream", otlp.DefaultStream, "stream for log records without the stream attribute")
	f.StringVar(&o.ack, "otlp-ack", "", "acknowledgement level for OTLP requests: local or shared (default: same as --ack)")
	o.maxBody = otlp.MaxBodyBytes
	f.Var(&o.maxBody, "otlp-max-body", "largest OTLP request after decompression, over HTTP and gRPC, 1KiB to 256MiB")
	f.BoolVar(&o.deduplicate, "otlp-deduplicate", false, "treat an OTLP request that equals a recent one as a retry and store it once; can drop real repeats")
	f.BoolVar(&o.keepRepeats, "otlp-keep-repeats", true, "store equal OTLP requests again, unless --otlp-deduplicate is set; false also turns deduplication on")
	o.caller.register(f)
}

// validate joins every fault.
func (o *otlpFlags) validate(listen *listenFlags) error {
	var errs []error
	if o.grpc != "" {
		_, _, err := net.SplitHostPort(o.grpc)
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("--otlp-grpc %q: use HOST:PORT", o.grpc))
		case !listen.remote:
			errs = append(errs, listen.access.exposed("--otlp-grpc", o.grpc))
		}
	}
	if o.maxBody < 1<<10 || o.maxBody > 256<<20 {
		errs = append(errs, fmt.Errorf("--otlp-max-body %s: must be 1KiB to 256MiB", &o.maxBody))
	}
	if o.attribute == "" {
		errs = append(errs, errors.New("--otlp-stream-attribute must not be empty"))
	}
	if err := segment.CheckStream(o.stream); err != nil {
		errs = append(errs, fmt.Errorf("--otlp-default-stream: %w", err))
	}
	if o.ack != "" && o.ack != string(localtier.AckLocal) && o.ack != string(localtier.AckShared) {
		errs = append(errs, fmt.Errorf("--otlp-ack %q: use local or shared", o.ack))
	}
	return errors.Join(append(errs, o.caller.validate())...)
}

// logs is what takes OTLP logs in this process: its own shards' here, others' at their owners.
type logs struct {
	*otlp.Receiver

	service *service
	ack     localtier.Ack
	others  logsTransport
}

// openLogs wires the receiver; nothing is served by it yet.
func (s *service) openLogs() (*logs, error) {
	o := &s.flags.otlp
	caller, err := o.caller.open()
	if err != nil {
		return nil, err
	}
	s.peers = s.newPeers(*caller)
	l := &logs{service: s, ack: localtier.Ack(o.ack), others: logsTransport{peerTransport(*caller), caller.token}}
	l.Receiver, err = otlp.New(otlp.Deps{
		Append: l.append, Ready: l.ready, Attribute: o.attribute, Stream: o.stream, KeepRepeats: o.keepRepeats && !o.deduplicate, Logger: s.log,
		BodyBytes: int64(o.maxBody), MemoryBytes: memlimit.Current().Share(4, otlp.MaxMemory),
	})
	return l, err
}

// ready is /readyz's answer.
func (l *logs) ready() error {
	select {
	case <-l.service.stopping.unready:
		return localtier.ErrClosed
	default:
	}
	return l.service.serving(l.service.now.Load().writer).Ready()
}

// append is one batch, here or at its shard's owner. Its identity is a producer of its own
// with one append, wherever the shard is: so a retry that comes by another process, or
// after a takeover, is known.
func (l *logs) append(ctx context.Context, b otlp.Batch) error {
	p := localtier.Producer{}
	if b.Identity != "" {
		p = localtier.Producer{ID: b.Identity, Sequence: onlyAppend}
	}
	return forwarded(l.service.peers.Append(ctx, l.others, b.Stream, b.Rows, localtier.AppendOptions{Ack: l.ack, Producer: p}))
}

// onlyAppend is the sequence of a producer's one append.
const onlyAppend = 1

// listen opens the gRPC port, whose part ends with the service's others; nil: none is asked for.
func (l *logs) listen(ctx context.Context) (func(context.Context) error, error) {
	s := l.service
	if s.flags.otlp.grpc == "" {
		return nil, nil //nolint:nilnil // no part is what was asked for
	}
	var lc net.ListenConfig
	listener, err := lc.Listen(ctx, "tcp", s.flags.otlp.grpc)
	if err != nil {
		return nil, fmt.Errorf("serve OTLP over gRPC: %w; use another --otlp-grpc", err)
	}
	guarding, scheme := otlp.Guarding{}, "grpc"
	if a := s.around.access; a.tls != nil {
		guarding.TLS, scheme = a.tls.GRPC(), "grpcs"
	}
	if a := s.around.access; a.tokens != nil {
		guarding.Interceptor = a.tokens.StreamInterceptor(httpapi.ScopeAppend)
	}
	if p := s.tier.watch; p != nil {
		guarding.Trace = p.GRPC()
	}
	s.flags.listen.access.say(s.log, listener.Addr().String())
	s.sayListening(scheme, listener.Addr())
	server := otlp.NewServer(l.Receiver, guarding)
	return func(ctx context.Context) error {
		if err := otlp.Serve(ctx, server, listener, min(drainTime, s.flags.listen.shutdown/2)); err != nil {
			return fmt.Errorf("serve OTLP over gRPC: %w", err)
		}
		return nil
	}, nil
}

// ServeHTTP makes the caller's token available in the same way as gRPC does.
func (l *logs) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx := metadata.NewIncomingContext(r.Context(), metadata.MD{"authorization": r.Header.Values("Authorization")})
	l.Receiver.ServeHTTP(w, r.WithContext(ctx))
}

// logsTransport forwards logs with the writer's own token if it has one, or else the caller's.
type logsTransport struct {
	next  http.RoundTripper
	token func(context.Context) (string, error)
}

func (t logsTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header["Authorization"] = metadata.ValueFromIncomingContext(r.Context(), "authorization")
	if t.token != nil {
		token, err := t.token(r.Context())
		if err != nil {
			return nil, errors.Join(err, r.Body.Close())
		}
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return t.next.RoundTrip(r)
}

// forwarded says of another process's refusal whether the rows may be sent again. Only what
// is certainly their own fault is not: a process of another version may refuse more.
func forwarded(err error) error {
	var p *httpapi.OwnerError
	if !errors.As(err, &p) {
		return err
	}
	switch p.Code {
	case "too-large", "invalid-name":
		return fmt.Errorf("%w: %w", otlp.ErrNever, err)
	}
	if p.Code == "unauthenticated" || p.Code == "forbidden" {
		err = fmt.Errorf("%w; set this writer's --token-from to a token with scope append", err)
	}
	slow := p.Code == "backpressure" || p.Code == "busy" || p.Code == "disk-full" // what this writer answers 429 itself
	return &otlp.LaterError{After: p.RetryAfter, Slow: slow, Err: fmt.Errorf("forwarded: %w", err)}
}
