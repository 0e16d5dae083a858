package otlp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"go.opentelemetry.io/collector/pdata/plog/plogotlp"
	"golang.org/x/time/rate"

	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/segment"
)

const (
	// DefaultAttribute names the stream.
	DefaultAttribute = "service.name"
	// DefaultStream takes the records that name none.
	DefaultStream = "otlp-unknown"
	// appendTimeout ends a wait for a disk or a bucket that is away: the sender keeps the
	// records, and sends them again.
	appendTimeout = 30 * time.Second
	// complainEvery bounds the log while every request fails of the same cause.
	complainEvery = time.Second
)

// Deps of a Receiver. Zero fields take the defaults.
type Deps struct {
	// Append makes batches durable, here or at the owners of their shards, and returns an error
	// or nil for each. They belong to one request and to different streams.
	// It is called concurrently, but not for one stream of one request. Errors that
	// are rows' own fault match ErrNever or the kinds of localtier and segment for it; any
	// other means that the same batch may be appended again.
	Append func(ctx context.Context, batches []Batch) []error
	// Account returns the account of a token. If it is nil, all senders are one caller without a quota.
	Account func(token string) *access.Account
	// Ready says whether appends are taken, for the health service; nil: they are.
	Ready func() error
	// Prefixes returns the prefixes of the streams that a token may append to. If it is nil, no token is limited.
	Prefixes func(token string) (access.Prefixes, error)
	// Template names the streams, by default after DefaultAttribute. Records with none of its attributes
	// go to Stream, by default DefaultStream under the template's prefix.
	Template Template
	Stream   string
	// KeepRepeats appends a request again that was taken already, instead of taking it for
	// the retry of a sender that never got its answer.
	KeepRepeats bool
	Logger      *slog.Logger     // nil: none
	Now         func() time.Time // nil: time.Now
	// BodyBytes limits a decompressed request, and MemoryBytes all requests in flight.
	BodyBytes, MemoryBytes int64
}

// Receiver takes OTLP logs. It is an http.Handler; NewServer serves gRPC with it.
type Receiver struct {
	Deps
	limits    limits
	largest   int            // record, as a row: MaxRecordBytes, less in tests
	message   time.Duration  // messageTime, less in tests
	check     time.Duration  // checkTime, likewise
	calls     *memlimit.Pool // places of gRPC calls: maxCalls
	arrivals  *memlimit.Pool // of those whose message is arriving
	checks    *memlimit.Pool // and of health checks, which a busy process answers, too: maxChecks
	memory    *memlimit.Pool
	complains *rate.Limiter
	counters  counters
}

// New wires a Receiver.
func New(d Deps) (*Receiver, error) {
	if d.Append == nil {
		return nil, errors.New("otlp: no Append")
	}
	if d.Template.isZero() {
		d.Template = AttributeTemplate(DefaultAttribute)
	}
	if d.Stream == "" || d.Stream == DefaultStream {
		d.Stream = d.Template.prefix + DefaultStream
	}
	if d.Prefixes == nil {
		d.Prefixes = func(string) (access.Prefixes, error) { return nil, nil }
	}
	if err := segment.CheckStream(d.Stream); err != nil {
		return nil, fmt.Errorf("default stream: %w", err)
	}
	if d.Logger == nil {
		d.Logger = slog.New(slog.DiscardHandler)
	}
	if d.Account == nil {
		d.Account = func(string) *access.Account { return nil }
	}
	if d.Now == nil {
		d.Now = time.Now
	}
	l := limitsOf(cmp.Or(d.BodyBytes, MaxBodyBytes), cmp.Or(d.MemoryBytes, MaxMemory))
	return &Receiver{
		Deps: d, limits: l, largest: MaxRecordBytes, message: l.messageTime(), check: checkTime, memory: memlimit.NewPool(l.pool),
		calls: memlimit.NewSlots(l.calls(), access.Requests), arrivals: memlimit.NewPool(l.arrivals()),
		checks: memlimit.NewSlots(maxChecks, access.Requests), complains: rate.NewLimiter(rate.Every(complainEvery), 1),
	}, nil
}

func (r *Receiver) share(by *access.Account) *share {
	return &share{limits: r.limits, all: r.memory, by: by}
}

// BodyLimit is the largest request body, in bytes.
func (r *Receiver) BodyLimit() int64 { return r.limits.body }

// take is a whole body: on return every record is durable, or counted as rejected, or there is
// an error and the sender has to keep all of them.
func (r *Receiver) take(ctx context.Context, token string, in request, mine *share) (rejected, error) {
	n, no, err := r.store(ctx, token, in, mine)
	r.end(ctx, n, no, err)
	return no, err
}

// request is a body after decompression.
type request struct {
	syntax syntax
	body   []byte
}

// end counts a request, and complains of it.
func (r *Receiver) end(ctx context.Context, n int, no rejected, err error) {
	r.counters.count(n, no, err)
	if err != nil {
		r.complain(ctx, err)
	}
}

// store checks the whole body before it appends, so that a refused one stores nothing. If the rows
// exceed one window, it then decodes the body again, and appends one window at a time.
func (r *Receiver) store(ctx context.Context, token string, in request, mine *share) (records int, _ rejected, _ error) {
	mine.received = int64(len(in.body))
	// The prefixes are read once, so that both passes give the same names.
	allowed, err := r.Prefixes(token)
	if err != nil {
		return 0, rejected{}, err
	}
	now, w := r.Now(), r.newWriting(token)
	pass := func(full func([]*group) error) (*decoder, error) {
		s := &sorter{namer: newNamer(r.Template, r.Stream, allowed), largest: r.largest, now: now, of: map[string]*group{}}
		d := &decoder{syntax: in.syntax, sorter: s, mine: mine, full: full}
		return d, d.run(ctx, in.body)
	}
	windowed := false
	d, err := pass(func(groups []*group) error {
		windowed = true
		w.announce(groups)
		return nil
	})
	if err != nil {
		return 0, rejected{}, err
	}
	// A crash from here on: what is durable stays, the sender was told nothing and sends
	// the request again.
	last := d.sorter.take()
	w.announce(last)
	// A request is admitted whole, because its sender would repeat the rows that were stored before a refusal.
	if err := mine.by.AdmitAppend(ctx, w.bytes); err != nil {
		return 0, rejected{}, err
	}
	if windowed {
		if d, err = pass(func(groups []*group) error { return w.write(ctx, groups) }); err != nil {
			return 0, rejected{}, err
		}
		last = d.sorter.take()
	}
	if err := w.write(ctx, last); err != nil {
		return 0, rejected{}, err
	}
	if w.forbidden > 0 && w.forbidden == w.groups {
		return 0, rejected{}, &refusal{http.StatusForbidden, w.refused.why}
	}
	no := d.sorter.rejected
	if no.warnings = d.warnings(); w.refused.records > 0 {
		no.add(w.refused.records, "%s", w.refused.why)
	}
	return d.records, no, nil
}

// complain tells an operator why senders are refused, now and then. What a sender did
// wrong it is told itself, and one that went away is no fault.
func (r *Receiver) complain(ctx context.Context, err error) {
	var no *refusal
	if errors.As(err, &no) || errors.Is(err, access.ErrOverQuota) || ctx.Err() != nil || !r.complains.Allow() {
		return
	}
	r.Logger.Warn("logs were rejected with a retryable error", "error", err)
}

// answer is the response of a request that was taken.
func answer(no rejected) plogotlp.ExportResponse {
	out := plogotlp.NewExportResponse()
	messages := no.warnings
	if no.records > 0 {
		out.PartialSuccess().SetRejectedLogRecords(int64(no.records))
		messages = append([]string{shortened(no.why)}, messages...)
	}
	out.PartialSuccess().SetErrorMessage(strings.Join(messages, "; "))
	return out
}
