package auditor

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// nameInEvent matches the ways in which an event names a stream: by an object's key, or in quotes.
var nameInEvent = regexp.MustCompile(`obj/[0-9a-f]{3}/[^/\s]+/|"(?:[^"\\]|\\.)*"`)

const purgedName = journal.PurgedName

// eraseFromCatalog removes the names from events and burned keys, which would otherwise age out.
// No job can derive such a key again, and the sweep finds an upload that arrives late.
func (f *finished) eraseFromCatalog(ctx context.Context) error {
	prefixOf, err := streamops.TopicPrefixes(ctx, f.Catalog)
	if err != nil {
		return err
	}
	r := newRedactor(slices.Sorted(maps.Keys(f.streams)), prefixOf)
	var b catalog.ForgetBatch
	err = f.eachIntent(ctx, segment.ObjPrefix, func(in *catalog.Intent) {
		if in.State == catalog.IntentBurned && r.text(in.Key) != in.Key {
			b.Burned = append(b.Burned, in.Key)
		}
	})
	if err != nil {
		return err
	}
	b.Events, err = f.redactedEvents(ctx, r)
	if err != nil {
		return err
	}
	if len(r.prefixes) > 0 { // a prefix also applies to the events that were read before it
		b.Events, err = f.redactedEvents(ctx, r)
		if err != nil {
			return err
		}
	}
	if len(b.Burned)+len(b.Events) == 0 {
		return nil
	}
	_, err = f.Catalog.ForgetStreams(ctx, b)
	return err
}

// redactedEvents returns the events that r changes.
func (f *finished) redactedEvents(ctx context.Context, r *redactor) (changed []catalog.AuditRow, _ error) {
	for after := int64(0); ; {
		page, err := f.Catalog.AuditRows(ctx, after, scanPage)
		if err != nil {
			return nil, err
		}
		for _, was := range page {
			after = was.Seq
			r.learnPrefix(was)
			if e := r.event(was); e != was {
				changed = append(changed, e)
			}
		}
		if len(page) < scanPage {
			return changed, nil
		}
	}
}

// redactor removes the names of purged streams, of their topics, and the prefixes by which they were purged.
type redactor struct {
	names        []string // sorted
	replacements map[string]string
	prefixOf     func(topic string) string
	// prefixes has the event of each prefix's latest purge. Later events are about new streams.
	prefixes map[string]int64
}

func newRedactor(sortedNames []string, prefixOf func(topic string) string) *redactor {
	r := &redactor{names: sortedNames, prefixOf: prefixOf, replacements: map[string]string{}, prefixes: map[string]int64{}}
	for _, name := range sortedNames {
		r.replacements[segment.StreamPrefix(name)] = segment.ObjPrefix + purgedName + "/"
		r.replacements[strconv.Quote(name)] = purgedName
	}
	return r
}

// learnPrefix adds the prefix of an event that purged one of the streams, or deleted its topic.
// The purge of a topic can come after its deletion, and then has no event.
func (r *redactor) learnPrefix(e catalog.AuditRow) {
	prefix := e.Subject
	if e.Kind == journal.TopicDeleteKind {
		prefix = r.prefixOf(e.Subject)
	} else if !journal.PurgesPrefix(e) {
		return
	}
	first, _ := slices.BinarySearch(r.names, prefix)
	if first < len(r.names) && strings.HasPrefix(r.names[first], prefix) {
		r.prefixes[prefix] = max(r.prefixes[prefix], e.Seq)
	}
}

// covers reports whether a name or prefix in the event seq must be erased.
func (r *redactor) covers(name string, seq int64) bool {
	if _, purged := slices.BinarySearch(r.names, name); purged {
		return true
	}
	for end := 1; len(r.prefixes) > 0 && end <= len(name); end++ {
		if seq <= r.prefixes[name[:end]] {
			return true
		}
	}
	return false
}

func (r *redactor) text(text string) string {
	return nameInEvent.ReplaceAllStringFunc(text, func(match string) string { return cmp.Or(r.replacements[match], match) })
}

func (r *redactor) event(e catalog.AuditRow) catalog.AuditRow {
	e = journal.EraseName(e, func(name string) bool { return r.covers(name, e.Seq) })
	e = journal.EraseTopicName(e, func(name string) bool { return e.Seq <= r.prefixes[r.prefixOf(name)] })
	e.Subject, e.Detail = r.text(e.Subject), r.text(e.Detail)
	return e
}
