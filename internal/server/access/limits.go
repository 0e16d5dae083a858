package access

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/strandline/strandline/segment"
)

// maxPrefixes bounds the work of one check and of one listing.
const maxPrefixes = 100

// Prefixes selects the names that start with one of them. They are sorted, and none starts with
// another. Nil selects every name.
type Prefixes []string

// NewPrefixes checks a list of at least one prefix, and removes the redundant ones.
func NewPrefixes(list []string) (Prefixes, error) {
	if len(list) == 0 || len(list) > maxPrefixes {
		return nil, fmt.Errorf("give 1 to %d prefixes", maxPrefixes)
	}
	for _, prefix := range list {
		if segment.CheckConsumer(prefix) != nil {
			return nil, fmt.Errorf("each prefix must be 1 to %d bytes of UTF-8", segment.MaxStreamName)
		}
	}
	return shortest(list), nil
}

func shortest(list []string) (out Prefixes) {
	for _, prefix := range slices.Sorted(slices.Values(list)) {
		if out == nil || !out.Has(prefix) {
			out = append(out, prefix)
		}
	}
	return out
}

// Has reports whether a name is selected. For a prefix, it reports whether all its names are.
func (p Prefixes) Has(name string) bool {
	return p == nil || slices.ContainsFunc(p, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// Within returns the prefixes of the selected names that also start with prefix, in order.
func (p Prefixes) Within(prefix string) []string {
	if p.Has(prefix) {
		return []string{prefix}
	}
	return slices.DeleteFunc(slices.Clone(p), func(own string) bool { return !strings.HasPrefix(own, prefix) })
}

func (p Prefixes) covers(other Prefixes) bool {
	return p == nil || other != nil && !slices.ContainsFunc(other, func(prefix string) bool { return !p.Has(prefix) })
}

// String is the list as the token file has it, with percent escapes for the file's separators.
func (p Prefixes) String() string {
	var b strings.Builder
	for i, prefix := range p {
		if i > 0 {
			b.WriteByte(',')
		}
		for _, r := range prefix {
			if r == ' ' || !unicode.IsPrint(r) || strings.ContainsRune("#%,", r) {
				b.WriteString(url.PathEscape(string(r)))
			} else {
				b.WriteRune(r)
			}
		}
	}
	return b.String()
}

func parsePrefixes(text string) (_ Prefixes, err error) {
	list := strings.Split(text, ",")
	for i := range list {
		if list[i], err = url.PathUnescape(list[i]); err != nil {
			return nil, errors.New("write a percent sign in a prefix as %25")
		}
	}
	return NewPrefixes(list)
}

// Limits confine a token to some streams and stream cursors. The zero value allows all.
type Limits struct {
	Streams, Cursors Prefixes
	// ReadStreams adds to Streams for the scopes Read and View. Nil adds none.
	ReadStreams Prefixes
}

// forScope returns the limits with all streams of a scope in Streams.
func (l Limits) forScope(scope string) Limits {
	if l.Streams != nil && l.ReadStreams != nil && (scope == Read || scope == View) {
		l.Streams = shortest(slices.Concat(l.Streams, l.ReadStreams))
	}
	return l
}

// Limited reports whether there is a limit.
func (l Limits) Limited() bool { return l.Streams != nil || l.Cursors != nil }

// Rights are what a token allows besides its scopes. The zero value is a caller who needs no token.
type Rights struct {
	Name string
	Limits
	Quota Quota
}

// restrictions returns the fields that an entry has between its scopes and its hash.
func (e Entry) restrictions() (fields []string) {
	if e.Streams != nil {
		fields = append(fields, "streams="+e.Streams.String())
	}
	if e.ReadStreams != nil {
		fields = append(fields, "read-streams="+e.ReadStreams.String())
	}
	if e.Cursors != nil {
		fields = append(fields, "cursors="+e.Cursors.String())
	}
	if !e.Expires.IsZero() {
		fields = append(fields, "expires="+e.Expires.UTC().Format(time.RFC3339))
	}
	return append(fields, e.Quota.fields()...)
}

// parseRestriction reads one such field. Its error quotes nothing; see LineError.
func (e *Entry) parseRestriction(field string) (err error) {
	switch key, value, _ := strings.Cut(field, "="); {
	case key == "streams" && e.Streams == nil:
		e.Streams, err = parsePrefixes(value)
	case key == "read-streams" && e.ReadStreams == nil:
		if e.ReadStreams, err = parsePrefixes(value); e.Streams == nil {
			err = errors.New("read-streams= must follow streams=")
		}
	case key == "cursors" && e.Cursors == nil:
		e.Cursors, err = parsePrefixes(value)
	case key == "expires" && e.Expires.IsZero():
		if e.Expires, err = time.Parse(time.RFC3339, value); err != nil || e.Expires.Unix() <= 0 || e.Expires.UTC().Year() > 9999 {
			err = errors.New("expires= must be a time such as 2030-01-31T00:00:00Z")
		}
	case key == "append-rate" && e.Quota.AppendRate == 0:
		if e.Quota.AppendRate, err = ParseAppendRate(value); err != nil {
			err = fmt.Errorf("append-rate= %w", err)
		}
	case key == "max-reads" && e.Quota.MaxReads == 0:
		if e.Quota.MaxReads, err = ParseMaxReads(value); err != nil {
			err = fmt.Errorf("max-reads= %w", err)
		}
	default:
		err = errors.New("the only fields between the scopes and the hash are streams=, read-streams=, cursors=, expires=, append-rate= and max-reads=, each at most once")
	}
	return err
}

// has reports whether the entry has a scope. Read includes View.
func (e *Entry) has(scope string) bool {
	return scope == AnyScope || slices.Contains(e.Scopes, scope) || scope == View && slices.Contains(e.Scopes, Read)
}

func (e *Entry) expired() bool { return !e.Expires.IsZero() && !time.Now().Before(e.Expires) }

// watchExpiryLocked schedules the end of the reads of the token that expires next.
func (t *Tokens) watchExpiryLocked() {
	if t.expiry != nil {
		t.expiry.Stop()
	}
	var next time.Time
	for s := range t.sessions {
		if !s.expires.IsZero() && (next.IsZero() || s.expires.Before(next)) {
			next = s.expires
		}
	}
	if t.nextExpiry = next; !next.IsZero() {
		// Timers do not follow the wall clock, which may be set forward.
		t.expiry = time.AfterFunc(min(time.Until(next), time.Minute), func() { t.revoke() })
	}
}
