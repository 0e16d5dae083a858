package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/base/timetext"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/segment"
)

// bounds are what a read asks for.
type bounds struct {
	broker.Range
	follow      bool
	assumedUTC  bool // since or until had no zone
	format      rowformat.Format
	offset      *int64 // replaces From, once it is looked up
	search      *search
	filter      *rowformat.Filter // may be nil
	tokens      bool              // every row with a term gets its token
	manyStreams bool              // the read is of a shard or a prefix
	byPrefix    bool              // so no row's position is the read's
	// relativeSince means that the same request would start later if it were repeated.
	relativeSince bool
}

// lastEventHeader is what a browser sends when it connects to server-sent events again: the id
// of the last one, which goes before what the address says.
const lastEventHeader = "Last-Event-ID"

// asksOf is boundsOf for a request that may follow.
func asksOf(r *http.Request, epoch segment.Epoch) (b bounds, err error) {
	q := r.URL.Query()
	if text := q.Get("follow"); text != "" {
		if b.follow, err = strconv.ParseBool(text); err != nil {
			return b, fmt.Errorf("%w: follow=%q: use true or false", broker.ErrInvalid, text)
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
			return b, fmt.Errorf("%w: from=now cannot be combined with tail or after", broker.ErrInvalid)
		}
		q.Del("from")
		q.Set("tail", "0")
	}
	if b, err = boundsOf(q, epoch); err != nil {
		return b, err
	}
	b.relativeSince = isRelative(q.Get("since"))
	if atStart { // no row was delivered, so a takeover moves the start back instead of failing
		b.Start, b.Token = b.Token, nil
	}
	if b.FromEnd = q.Has("tail"); b.FromEnd {
		if b.Tail, err = strconv.Atoi(q.Get("tail")); err != nil || b.Tail < 0 {
			return b, fmt.Errorf("%w: tail=%q: use a number of rows", broker.ErrInvalid, q.Get("tail"))
		}
	}
	if follow && (!b.Until.IsZero() || !canFollow(b.format)) {
		return b, fmt.Errorf("%w: follow cannot be combined with until, or with a format other than envelope and logs", broker.ErrInvalid)
	}
	if err := b.parseFilter(q); err != nil {
		return b, err
	}
	if b.Published, err = boolParam(q, "published"); err != nil {
		return b, err
	}
	if follow && b.Published {
		return b, fmt.Errorf("%w: follow cannot be combined with published; a follow already continues without the owner", broker.ErrInvalid)
	}
	if r.Method == http.MethodHead && !follow {
		b.Limit = 1
	}
	if b.follow = follow; follow && b.To != (segment.Pos{}) {
		return b, fmt.Errorf("%w: use follow or to, not both", broker.ErrInvalid)
	}
	return b, nil
}

// canFollow reports whether a format can print any row, so that none ends a follow.
func canFollow(f rowformat.Format) bool { return f == rowformat.Envelope || f == rowformat.Logs }

// isRelative reports whether the text of a time counts from now.
func isRelative(text string) bool {
	_, err := timetext.ParseDuration(strings.TrimPrefix(text, "-"))
	return err == nil || text == "now"
}

// resumeAt replaces the start in q with an event's id. That is a row's token, or for the start event
// the value of resumeHeader or the time that a relative since stood for.
func resumeAt(q url.Values, id string) (atStart bool, err error) {
	if since, ok := strings.CutPrefix(id, "since="); ok {
		q.Set("since", since)
		return false, nil
	}
	if isRelative(q.Get("since")) {
		q.Del("since") // by now it could omit rows after the position
	}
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
	return false, fmt.Errorf("%w: %s: %q is not a token", broker.ErrInvalid, lastEventHeader, id)
}

// boundsOf reads ?from=&after=&to=&limit=. Each position is a seq of the epoch, or a token;
// from and to are inclusive, after is the one before the first.
func boundsOf(q url.Values, epoch segment.Epoch) (b bounds, err error) {
	if b.Range, err = broker.ParseRange(q.Get("from"), q.Get("after"), q.Get("to"), epoch); err != nil {
		return b, err
	}
	if err := b.parseTimes(q); err != nil {
		return b, err
	}
	if b.format, err = rowformat.ParseOutput(cmp.Or(q.Get("format"), string(rowformat.Envelope))); err != nil {
		return b, fmt.Errorf("%w: format=%q: %w", broker.ErrInvalid, q.Get("format"), err)
	}
	if l := q.Get("limit"); l != "" {
		if b.Limit, err = strconv.Atoi(l); err != nil || b.Limit < 1 {
			return b, fmt.Errorf("%w: limit=%q: use a number from 1", broker.ErrInvalid, l)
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
			return fmt.Errorf("%w: %s=%q: %w", broker.ErrInvalid, name, text, err)
		}
		*to, b.assumedUTC = t, b.assumedUTC || assumedUTC
		return nil
	}
	err := cmp.Or(parse("since", &b.Since), parse("until", &b.Until))
	if err == nil && !b.Until.IsZero() && b.Until.Before(b.Since) {
		err = fmt.Errorf("%w: until is before since; swap them", broker.ErrInvalid)
	}
	return err
}
