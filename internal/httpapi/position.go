package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/internal/timetext"
	"github.com/strandline/strandline/segment"
)

// bounds are what a read asks for.
type bounds struct {
	from, to segment.Pos // inclusive; zero: no bound
	limit    int
	since    time.Time      // earlier rows are omitted; zero: none are
	token    *segment.Token // of from or after, to be held against the history
	follow   bool

	until      time.Time // rows from this time on are omitted; zero: none are
	assumedUTC bool      // since or until had no zone
	format     rowformat.Format

	fromEnd bool // the read starts tail rows before the end; see seekEnd
	tail    int
	claim   *segment.Token // see streamEnd
}

// lastEventHeader is what a browser sends when it connects to server-sent events again: the id
// of the last one, which goes before what the address says.
const lastEventHeader = "Last-Event-ID"

// asksOf is boundsOf for a request that may follow.
func asksOf(r *http.Request, epoch segment.Epoch) (b bounds, err error) {
	q := r.URL.Query()
	if text := q.Get("follow"); text != "" {
		if b.follow, err = strconv.ParseBool(text); err != nil {
			return b, fmt.Errorf("%w: follow=%q: use true or false", errBadRequest, text)
		}
	}
	follow, atStart := b.follow, false
	if id := r.Header.Get(lastEventHeader); follow && id != "" {
		if atStart, err = resumeAt(q, id); err != nil {
			return b, err
		}
	}
	if q.Get("from") == "now" {
		if q.Has("tail") || q.Has("after") {
			return b, fmt.Errorf("%w: from=now cannot be combined with tail or after", errBadRequest)
		}
		q.Del("from")
		q.Set("tail", "0")
	}
	if b, err = boundsOf(q, epoch); err != nil {
		return b, err
	}
	if atStart { // no row was delivered, so a takeover moves the start back instead of failing
		b.claim, b.token = b.token, nil
	}
	if b.fromEnd = q.Has("tail"); b.fromEnd {
		if b.tail, err = strconv.Atoi(q.Get("tail")); err != nil || b.tail < 0 {
			return b, fmt.Errorf("%w: tail=%q: use a number of rows", errBadRequest, q.Get("tail"))
		}
	}
	if follow && (!b.until.IsZero() || b.format != rowformat.Envelope) {
		return b, fmt.Errorf("%w: follow cannot be combined with until, or with a format other than envelope", errBadRequest)
	}
	if r.Method == http.MethodHead && !follow {
		b.limit = 1
	}
	if b.follow = follow; follow && b.to != (segment.Pos{}) {
		return b, fmt.Errorf("%w: use follow or to, not both", errBadRequest)
	}
	return b, nil
}

// resumeAt replaces the start in q with an event's id: a row's token, or the value of resumeHeader
// if it is the start event.
func resumeAt(q url.Values, id string) (atStart bool, err error) {
	q.Del("from")
	q.Del("after")
	q.Del("tail")
	switch name, position, ok := strings.Cut(id, "="); {
	case ok && (name == "from" || name == "after"):
		q.Set(name, position)
		return true, nil
	case strings.HasPrefix(id, "e"):
		q.Set("after", id)
		return false, nil
	}
	return false, fmt.Errorf("%w: %s: %q is not a token", errBadRequest, lastEventHeader, id)
}

// boundsOf reads ?from=&after=&to=&limit=. Each position is a seq of the epoch, or a token;
// from and to are inclusive, after is the one before the first.
func boundsOf(q url.Values, epoch segment.Epoch) (b bounds, err error) {
	b.limit = math.MaxInt
	if b.from, b.token, err = positionOf("from", q.Get("from"), epoch); err != nil {
		return b, err
	}
	if q.Get("after") != "" {
		if q.Get("from") != "" {
			return b, fmt.Errorf("%w: use from or after, not both", errBadRequest)
		}
		if b.from, b.token, err = positionOf("after", q.Get("after"), epoch); err != nil {
			return b, err
		}
		if b.from.Seq == math.MaxUint64 {
			return b, fmt.Errorf("%w: after=%d: no position can follow it", errBadRequest, b.from.Seq)
		}
		b.from = b.from.Next()
	}
	if b.to, _, err = positionOf("to", q.Get("to"), epoch); err != nil {
		return b, err
	}
	if b.to != (segment.Pos{}) && b.to.Less(b.from) && q.Get("after") == "" {
		return b, fmt.Errorf("%w: to=%d is before from=%d", errBadRequest, b.to.Seq, b.from.Seq)
	}
	if err := b.parseTimes(q); err != nil {
		return b, err
	}
	if b.format, err = rowformat.ParseOutput(cmp.Or(q.Get("format"), string(rowformat.Envelope))); err != nil {
		return b, fmt.Errorf("%w: format=%q: %w", errBadRequest, q.Get("format"), err)
	}
	if l := q.Get("limit"); l != "" {
		if b.limit, err = strconv.Atoi(l); err != nil || b.limit < 1 {
			return b, fmt.Errorf("%w: limit=%q: use a number from 1", errBadRequest, l)
		}
	}
	return b, nil
}

// assumedZoneHeader reports that a time in the request had no zone.
const assumedZoneHeader = "Strandline-Assumed-Zone"

func noteAssumedUTC(w http.ResponseWriter, assumed bool) {
	if assumed {
		w.Header().Set(assumedZoneHeader, "UTC")
	}
}

func (b *bounds) parseTimes(q url.Values) error {
	now := time.Now()
	parse := func(name string, to *time.Time) error {
		if q.Get(name) == "" {
			return nil
		}
		text := q.Get(name)
		t, assumedUTC, err := timetext.ParseMoment(text, now)
		if i := strings.LastIndexByte(text, ' '); err != nil && i > 0 && strings.Contains(text[:i], ":") {
			// The unescaped + of a zone offset arrives as a space.
			t, assumedUTC, err = timetext.ParseMoment(text[:i]+"+"+text[i+1:], now)
		}
		if err != nil && strings.Contains(text, " ") && !errors.Is(err, timetext.ErrRange) {
			err = fmt.Errorf("%w, with + written as %%2B", err)
		}
		if err = cmp.Or(timetext.CheckCutoff(text), err); err != nil {
			return fmt.Errorf("%w: %s=%q: %w", errBadRequest, name, text, err)
		}
		*to, b.assumedUTC = t, b.assumedUTC || assumedUTC
		return nil
	}
	err := cmp.Or(parse("since", &b.since), parse("until", &b.until))
	if err == nil && !b.until.IsZero() && b.until.Before(b.since) {
		err = fmt.Errorf("%w: until is before since; swap them", errBadRequest)
	}
	return err
}

// positionOf reads a token, a seq of an epoch, or EPOCH.SEQ: a row that was read from the bucket
// has no term, and needs none, for no history is without it. Seqs begin at 1; the 0 that means "no
// bound" to readers is written by leaving the bound out.
func positionOf(name, text string, epoch segment.Epoch) (segment.Pos, *segment.Token, error) {
	if text == "" {
		return segment.Pos{}, nil, nil
	}
	if strings.HasPrefix(text, "e") {
		tok, err := segment.ParseToken(text)
		if err != nil {
			return segment.Pos{}, nil, fmt.Errorf("%w: %s: %w", errBadRequest, name, err)
		}
		if tok.Seq == 0 && name != "after" {
			return segment.Pos{}, nil, fmt.Errorf("%w: %s=%s: seq 0 is only valid for after", errBadRequest, name, tok)
		}
		return tok.Pos(), &tok, nil
	}
	bad := fmt.Errorf("%w: %s=%q: use a seq from 1, EPOCH.SEQ, or a token like e1.t3.4711", errBadRequest, name, text)
	tail := text
	if head, rest, two := strings.Cut(text, "."); two {
		e, err := strconv.ParseUint(head, 10, 32)
		if err != nil || e == 0 || head[0] == '+' {
			return segment.Pos{}, nil, bad
		}
		epoch, tail = segment.Epoch(e), rest
	}
	seq, err := strconv.ParseUint(tail, 10, 64)
	if err != nil || seq == 0 || tail[0] == '+' {
		return segment.Pos{}, nil, bad
	}
	return segment.Pos{Epoch: epoch, Seq: segment.Seq(seq)}, nil, nil
}
