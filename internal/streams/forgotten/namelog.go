package forgotten

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// groupEntries keeps the records of one kind within about 1 MiB.
const groupEntries = 64

// NameHash stands for a stream's name. It is stored, so it must never change.
type NameHash uint64

// HashOf returns the first eight bytes of the name's SHA-256.
func HashOf(name string) NameHash {
	sum := sha256.Sum256([]byte(name))
	return NameHash(binary.BigEndian.Uint64(sum[:]))
}

func (h NameHash) group() string { return fmt.Sprintf("%02x", uint8(h>>56)) }

// Stamp orders the entries of a group. It is the catalog's time in Unix nanoseconds, because a
// counter would repeat its values after a rebuild.
type Stamp int64

// logEntry is the latest purge or undelete of a name.
type logEntry struct {
	Name NameHash `json:"name,string"`
	At   Stamp    `json:"at,string"`
	// Before follows the rows that the stream had then.
	Before segment.Pos `json:"before"`
}

type logGroup struct {
	Entries []logEntry `json:"entries"` // oldest first
	Dropped Stamp      `json:"dropped,string,omitempty"`
}

func (g *logGroup) newest() Stamp {
	if len(g.Entries) == 0 {
		return g.Dropped
	}
	return g.Entries[len(g.Entries)-1].At
}

// add reports false for an entry that the group already has.
func (g *logGroup) add(e logEntry) bool {
	if slices.ContainsFunc(g.Entries, func(old logEntry) bool { return old.Name == e.Name && old.Before == e.Before }) {
		return false
	}
	e.At = max(e.At, g.newest()+1)
	g.Entries = append(slices.DeleteFunc(g.Entries, func(old logEntry) bool { return old.Name == e.Name }), e)
	if len(g.Entries) > groupEntries {
		g.Dropped, g.Entries = g.Entries[0].At, g.Entries[1:]
	}
	return true
}

// addEntries does nothing in a catalog without a state table.
func addEntries(ctx context.Context, cat catalog.Catalog, prefix string, entries []logEntry) error {
	if len(entries) == 0 {
		return nil
	}
	now, err := cat.Now(ctx)
	if err != nil {
		return err
	}
	byKey := map[string][]logEntry{}
	for _, e := range entries {
		e.At = Stamp(now.UnixNano())
		key := prefix + e.Name.group()
		byKey[key] = append(byKey[key], e)
	}
	keys := slices.Sorted(maps.Keys(byKey))
	return statetable.UpdateAll(ctx, cat, keys, func(i int, g *logGroup, _ bool) (changed bool, _ error) {
		for _, e := range byKey[keys[i]] {
			changed = g.add(e) || changed
		}
		return changed, nil
	})
}

// NameLog is the entries of one kind. The zero value is empty.
type NameLog struct {
	entries map[NameHash]logEntry
	dropped map[string]Stamp // by group
	newest  Seen
}

// Seen has the newest entry of each group that a reader has handled.
type Seen map[string]Stamp

func loadLog(ctx context.Context, cat catalog.Catalog, prefix string) (NameLog, error) {
	records, err := catalog.AllState(ctx, cat, prefix)
	if err != nil {
		return NameLog{}, err
	}
	l := NameLog{entries: map[NameHash]logEntry{}, dropped: map[string]Stamp{}, newest: Seen{}}
	for _, r := range records {
		var g logGroup
		if err := statetable.Decode(r, &g); err != nil {
			return NameLog{}, err
		}
		for _, e := range g.Entries {
			l.entries[e.Name] = e
		}
		name := r.Key[len(prefix):]
		l.dropped[name], l.newest[name] = g.Dropped, g.newest()
	}
	return l, nil
}

// Dropped returns the time of the newest entry that the name's group has dropped, or zero.
func (l NameLog) Dropped(name string) Stamp { return l.dropped[HashOf(name).group()] }

// HasNews reports whether any entry was added after seen.
func (l NameLog) HasNews(seen Seen) bool {
	for name, at := range l.newest {
		if at > seen[name] {
			return true
		}
	}
	return false
}

// Added reports whether the name has an entry that was added after seen.
func (l NameLog) Added(name string, seen Seen) bool {
	h := HashOf(name)
	e, ok := l.entries[h]
	return ok && e.At > seen[h.group()]
}

// MayHaveMissed reports whether the name's group has dropped an entry that was added after seen.
func (l NameLog) MayHaveMissed(name string, seen Seen) bool {
	group := HashOf(name).group()
	return l.dropped[group] > seen[group]
}

// SeenAfter returns seen with all of the log's entries. It never moves back, because the log may be an older copy.
func (l NameLog) SeenAfter(seen Seen) Seen {
	all := Seen{}
	maps.Copy(all, seen)
	for name, at := range l.newest {
		all[name] = max(all[name], at)
	}
	return all
}
