package snapshot

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// recordNote is what rounds remember of a journal record, so that a process reads it only once.
type recordNote struct {
	settings *journal.Settings
	requires []uint64 // the entries of its generation that must be complete
	features []string // see isFeature
	topics   []topicVersion
	deletes  []segment.StreamTrim // of partitions
	trims    []trimCursor
}

// isFeature reports whether a state record changes how all later rows are read. Each is created once.
func isFeature(key string) bool {
	switch key {
	case topic.PrefixKey, statetable.RebuildTransactions,
		statetable.RebuildAfter03, statetable.RebuildAfter04, statetable.RebuildAfter05, statetable.RebuildAfter06, statetable.RebuildAfter07:
		return true
	}
	return false
}

func noteOf(o Object, record *journal.Record) *recordNote {
	note := &recordNote{settings: record.Settings, requires: record.After}
	if record.Parts > 1 {
		note.requires = append(note.requires, o.Parsed().N)
	}
	for i := range record.Chains {
		note.trims = append(note.trims, trimCursor{record.Chains[i].Chain, record.Chains[i].TrimJournal})
	}
	for _, state := range record.State {
		if version, ok := topicVersionOf(state); ok {
			note.topics = append(note.topics, version)
		} else if isFeature(string(state.Key)) {
			note.features = append(note.features, string(state.Key))
		}
	}
	for _, stream := range record.Streams {
		if stream.Deleted && topic.PrefixOf(stream.Name) != "" {
			note.deletes = append(note.deletes, stream.StreamTrim)
		}
	}
	return note
}

func entryOf(o Object) witness.Entry {
	key := o.Parsed()
	return witness.Entry{Generation: key.Revision, Number: key.N}
}

func endsCheckpoint(o Object) bool { return o.Parsed().ID == journal.CheckpointPart }

func (s *Source) listJournal(ctx context.Context) ([]Object, error) {
	listed, err := s.list(ctx, segment.JournalPrefix)
	return slices.DeleteFunc(listed, func(o Object) bool { return o.Parsed().Kind != segment.KeyJournal }), err
}

// readNotes makes s.notes describe a listing of the journal.
func (s *Source) readNotes(ctx context.Context, listed []Object) error {
	maps.DeleteFunc(s.notes, func(o Object, _ *recordNote) bool { return !contains(listed, o) })
	unread := slices.DeleteFunc(slices.Clone(listed), func(o Object) bool { return s.notes[o] != nil })
	return s.visitJournal(ctx, unread, func(o Object, record *journal.Record) { s.notes[o] = noteOf(o, record) })
}

// visitJournal decodes one record at a time, which bounds memory. A corrupt record counts as empty, as in a rebuild.
func (s *Source) visitJournal(ctx context.Context, records []Object, visit func(Object, *journal.Record)) error {
	var decoding sync.Mutex
	return objcopy.Each(ctx, s.opts.Concurrency, slices.Values(records), func(ctx context.Context, o Object) error {
		var record *journal.Record
		err := objread.Confirm(func() error {
			body, _, err := s.read(ctx, o)
			if err != nil {
				return err
			}
			decoding.Lock()
			defer decoding.Unlock()
			record, err = journal.Decode(body)
			return err
		})
		if err != nil && !objread.IsDamaged(err) {
			return err
		}
		decoding.Lock()
		defer decoding.Unlock()
		visit(o, cmp.Or(record, &journal.Record{}))
		return nil
	})
}

// settings returns the journal's epochs, and the shortest read grace since the round began.
func (r *round) settings() (epochs []catalog.Topology, grace time.Duration) {
	start := r.taken.Witness.Entry()
	for _, o := range r.journal {
		settings := r.notes[o].settings
		if settings == nil {
			continue
		}
		epochs = settings.Epochs
		recorded := cmp.Or(settings.ReadGrace, catalog.DefaultReadGrace)
		if grace == 0 || recorded < grace || !entryOf(o).After(start) {
			grace = recorded
		}
	}
	return epochs, cmp.Or(grace, catalog.DefaultReadGrace)
}
