package cli

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/otlp"
	"github.com/strandline/strandline/internal/server"
	"github.com/strandline/strandline/internal/server/isolation"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// otlpFlags are the knobs of logs that come by OTLP: POST /v1/logs, and gRPC.
type otlpFlags struct {
	grpc, attribute, stream  string
	template, ack            string
	keepRepeats, deduplicate bool
	maxBody                  sizeFlag
	caller                   callerFlags
}

func (o *otlpFlags) register(f *pflag.FlagSet) {
	f.StringVar(&o.grpc, "otlp-grpc", "", "listen address for OTLP logs over gRPC, such as 127.0.0.1:4317 (default: only HTTP, at POST /v1/logs)")
	f.StringVar(&o.template, "otlp-stream", "", "template that names a log record's stream from its attributes, such as logs/{service.namespace}/{service.name}; overrides --otlp-stream-attribute")
	f.StringVar(&o.attribute, "otlp-stream-attribute", otlp.DefaultAttribute, "attribute that names a log record's stream; looked up on the resource, then the scope, then the record")
	f.StringVar(&o.stream, "otlp-default-stream", otlp.DefaultStream, "stream for log records with none of the naming attributes; the default goes under the prefix of --otlp-stream")
	f.StringVar(&o.ack, "otlp-ack", "", "acknowledgement level for OTLP requests: local, mirrored or shared (default: same as --ack)")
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
	if _, err := o.streamTemplate(); err != nil {
		errs = append(errs, err)
	}
	if err := segment.CheckStream(o.stream); err != nil {
		errs = append(errs, fmt.Errorf("--otlp-default-stream: %w", err))
	}
	if o.ack != "" && o.ack != string(localtier.AckLocal) && o.ack != string(localtier.AckMirrored) && o.ack != string(localtier.AckShared) {
		errs = append(errs, fmt.Errorf("--otlp-ack %q: use local, mirrored or shared", o.ack))
	}
	return errors.Join(append(errs, o.caller.validate())...)
}

func (o *otlpFlags) streamTemplate() (otlp.Template, error) {
	if o.template == "" {
		return otlp.AttributeTemplate(o.attribute), nil
	}
	template, err := otlp.ParseTemplate(o.template)
	if err != nil {
		return otlp.Template{}, fmt.Errorf("--otlp-stream %q: %w; use a template such as 'logs/{service.namespace}/{service.name}'", o.template, err)
	}
	return template, nil
}

// logs is what takes OTLP logs in this process: its own shards' here, others' at their owners.
type logs struct {
	*otlp.Receiver

	service *service
}

// openLogs wires the receiver; nothing is served by it yet.
func (s *service) openLogs() (_ *logs, err error) {
	o := &s.flags.otlp
	template, err := o.streamTemplate()
	if err != nil {
		return nil, err
	}
	l := &logs{service: s}
	l.Receiver, err = otlp.New(otlp.Deps{
		Append: otlp.AppendTo(s.broker, localtier.Ack(o.ack)), Ready: l.ready, Template: template, Stream: o.stream, KeepRepeats: o.keepRepeats && !o.deduplicate, Logger: s.log,
		Account: otlp.AccountIn(s.broker), Prefixes: otlp.PrefixesIn(s.broker), BodyBytes: int64(o.maxBody), MemoryBytes: memlimit.Current().Share(4, otlp.MaxMemory),
	})
	return l, err
}

// ready is /readyz's answer.
func (l *logs) ready() error {
	select {
	case <-l.service.stopping.Unready:
		return localtier.ErrClosed
	default:
	}
	return l.service.writer.Epoch().Ready()
}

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
	guarding, scheme := otlp.Guarding{Hosts: s.around.access.hosts}, "grpc"
	if a := s.around.access; a.tls != nil {
		guarding.TLS, guarding.Distrusts, scheme = a.tls.GRPC(), a.tls.Distrusts, "grpcs"
	}
	if a := s.around.access; a.tokens != nil {
		guarding.Interceptor = otlp.RequireScope(a.tokens, httpapi.ScopeAppend)
	}
	if p := s.tier.watch; p != nil {
		guarding.Trace = p.GRPC()
	}
	s.flags.listen.access.say(s.log, listener.Addr().String())
	s.sayListening(scheme, listener.Addr())
	if s.auto {
		listener = isolation.CloseConnections(isolation.ClosePort(listener, s.isolation.Serving, s.log), s.isolation.Serving)
	}
	listening := otlp.NewServer(l.Receiver, guarding)
	return func(ctx context.Context) error {
		if err := otlp.Serve(ctx, listening, listener, min(server.DrainTime, s.flags.listen.shutdown/2)); err != nil {
			return fmt.Errorf("serve OTLP over gRPC: %w", err)
		}
		return nil
	}, nil
}
