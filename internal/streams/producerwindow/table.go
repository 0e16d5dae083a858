package producerwindow

import (
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/segment"
)

// KafkaMark begins the name of a pair of Kafka producer and partition, after any namespace.
const KafkaMark = "~p"

func isKafka(producer string) bool {
	const hashBytes = 16
	_, name := namespace.Split(producer)
	return len(name) == len(KafkaMark)+hashBytes && strings.HasPrefix(name, KafkaMark)
}

// Append is a producer's last append.
type Append struct {
	segment.Producer
	Digest segment.RowsDigest // zero if there is none
}

// HasDigest reports whether the append has a digest.
func (a *Append) HasDigest() bool { return a.Digest.First != 0 }

// Recent is a copy of a recent table.
type Recent struct {
	Producers []segment.Producer
	Digests   []segment.RowsDigest // in any order
}

// RecentOf copies a recent table.
func RecentOf(table *segment.Producers) Recent { return Recent{table.List(), table.Digests()} }

func (r Recent) each(visit func(*Append)) {
	digests := make(map[segment.Seq]segment.RowsDigest, len(r.Digests))
	for _, d := range r.Digests {
		digests[d.First] = d
	}
	var a Append
	for _, p := range r.Producers {
		a = Append{p, digests[p.First]}
		visit(&a)
	}
}

// Table has the last appends of one chain's producers. The zero value is empty and has forgotten
// nothing. It is not safe for concurrent changes.
type Table struct {
	kafka, native set
	// nativeFrom is the seq before which native appends are forgotten, or 0.
	nativeFrom segment.Seq
	// expired means that Kafka batches may be forgotten, except those of open transactions.
	expired bool
	// alone means that the chains of earlier epochs are no longer part of the window.
	alone bool
}

func (t *Table) setOf(producer string) *set {
	if isKafka(producer) {
		return &t.kafka
	}
	return &t.native
}

// Len is the number of producers.
func (t *Table) Len() int { return t.kafka.len + t.native.len }

// Get returns a producer's last append.
func (t *Table) Get(producer string) (Append, bool) { return t.setOf(producer).get(producer) }

// Put adds an append, unless its producer has a later one. Appends may therefore come in any order.
func (t *Table) Put(a *Append) {
	e := entryOf(a)
	t.put(t.setOf(a.ID), &e)
}

func (t *Table) put(into *set, e *entry) {
	if into == &t.kafka || e.first >= t.nativeFrom {
		into.put(e)
	}
}

// PutRecent adds all appends of a recent table.
func (t *Table) PutRecent(r Recent) { r.each(t.Put) }

// Merge adds the appends of another table of the same chain, and forgets what that has forgotten.
func (t *Table) Merge(other *Table) {
	t.forgetNative(other.nativeFrom)
	t.expired, t.alone = t.expired || other.expired, t.alone || other.alone
	for e := range other.kafka.all() {
		t.put(&t.kafka, e)
	}
	for e := range other.native.all() {
		t.put(&t.native, e)
	}
}

// NeedsAncestors reports whether the window extends into earlier epochs.
func (t *Table) NeedsAncestors() bool { return !t.alone }

// CutBefore discards the appends before a seq and those of earlier epochs, because some that followed them are unknown.
func (t *Table) CutBefore(seq segment.Seq) {
	t.DropBefore(seq)
	t.alone = true
}

// DropBefore discards the appends before a seq.
func (t *Table) DropBefore(seq segment.Seq) {
	t.kafka.drop(func(e entry) bool { return e.first < seq })
	t.native.drop(func(e entry) bool { return e.first < seq })
}

// DropFrom discards the appends from a seq on.
func (t *Table) DropFrom(seq segment.Seq) {
	t.kafka.drop(func(e entry) bool { return e.first >= seq })
	t.native.drop(func(e entry) bool { return e.first >= seq })
}

func (t *Table) forgetNative(before segment.Seq) {
	if before > t.nativeFrom {
		t.nativeFrom = before
		t.native.drop(func(e entry) bool { return e.first < before })
	}
}

// DropExpired bounds a table that is read from the bucket, where appends have no age. An owner admits at
// most Limits.Native of them at a time, so one that precedes far more than that had expired.
// It frees an eighth at a time, because each round reads the whole table.
func (t *Table) DropExpired(l Limits) {
	const sampleSize = 1024
	for limit := max(l.Native, DefaultNative) * 3 / 2; t.native.len > limit; {
		var sample []segment.Seq
		for e := range t.native.all() {
			if sample = append(sample, e.first); len(sample) == sampleSize {
				break
			}
		}
		slices.Sort(sample)
		t.forgetNative(sample[len(sample)/8] + 1)
	}
}

// Open is the set of open transactions.
type Open map[uint64]bool

// has reports whether a Kafka batch is in an open transaction, given its RowsDigest.Assigned.
func (o Open) has(assigned int64) bool { return assigned != 0 && o[uint64(assigned)] }

func (t *Table) expire(before segment.Seq, open Open) {
	t.forgetNative(before)
	t.kafka.drop(func(e entry) bool { return e.first < before && !open.has(e.assigned) })
	t.expired = true
}

func (t *Table) hasOpen(open Open) bool {
	for e := range t.kafka.all() {
		if open.has(e.assigned) {
			return true
		}
	}
	return false
}

// mayHaveForgotten reports whether the chain may have had an append of a producer that the table lacks.
func (t *Table) mayHaveForgotten(producer string) bool {
	if isKafka(producer) {
		return t.expired
	}
	return t.nativeFrom != 0
}
