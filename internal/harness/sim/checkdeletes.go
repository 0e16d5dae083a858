package sim

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// ruleFinal: a delete removes the rows that were acknowledged before it, by whatever path they
// enter the log, and no others.
const ruleFinal Rule = "I10"

// deletion is one request to delete rows.
type deletion struct {
	target string // a name, or a prefix that ends in a slash
	before int64  // an offset, or topics.Latest for all rows
	ended  time.Time
}

func (d *deletion) names(stream string) bool {
	return stream == d.target || strings.HasSuffix(d.target, "/") && strings.HasPrefix(stream, d.target)
}

// mayDelete reports whether the request can have been meant for a row.
func (d *deletion) mayDelete(e *entry) bool {
	return d.names(e.stream) && (d.before == topics.Latest || e.firstOffset() < d.before) && (d.ended.IsZero() || !d.ended.Before(e.attempted))
}

// during runs a delete, and records what it may remove and what it must.
func (k *checker) during(d *deletion, request func() error) error {
	k.sim.applying.Lock()
	k.topics.deletions = append(k.topics.deletions, d)
	covered := slices.DeleteFunc(slices.Clone(k.model.records), func(r *record) bool {
		return !d.names(r.stream) || r.acked == "" || d.before != topics.Latest && (!r.inHistory || r.entry.offset >= d.before)
	})
	k.sim.applying.Unlock()

	err := request()

	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if d.ended = time.Now(); err != nil {
		return err
	}
	for _, r := range covered {
		r.removed = true
	}
	k.sim.cat.View(k.stayDeleted)
	return nil
}

// topicDeleted follows a response which shows that a topic's lives up to one are over.
func (k *checker) topicDeleted(name string, life int) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	for _, r := range k.model.records {
		r.removed = r.removed || r.batch != nil && r.batch.Topic == name && r.topicLife() <= life
	}
	k.sim.cat.View(k.stayDeleted)
}

// stayDeleted follows each delete, and each step that can add rows or replace the catalog.
func (k *checker) stayDeleted(v memory.View) {
	if !k.sim.cfg.topics || k.excusedAsStale() {
		return
	}
	for _, r := range k.model.records {
		if r.removed && r.inHistory && k.isReadable(v, r.entry) && !k.excused(exemptInherited, r.inherited()) {
			k.violated(ruleFinal, "%q of %q was deleted, and is live at %s", short(r.payload), r.stream, r.entry.pos)
		}
	}
}

func (r *record) inherited() bool { return r.batch != nil && r.batch.inherited }

// trimAsked checks each row that a step has deleted, from a position on.
func (k *checker) trimAsked(s *catalog.Stream, from segment.Pos, c *call) {
	for _, e := range k.topics.entries[s.Name] {
		if e.pos.Less(from) || !e.pos.Less(s.LiveFrom) || e.wasDead || !k.model.stream(s.Name).has(got{e.pos, e.sum}) || e.pos.Less(k.forgottenEnd(s.Name)) {
			continue
		}
		if e.importedAgain() && k.isLost(s.Name, e.pos) { // the refilled entry is checked in its place
			continue
		}
		if e.cleaned && k.wasCleaned(s.Name, s.LiveFrom) {
			k.sim.cover.hitLocked(k.sim, "trim inside a gap")
		}
		switch {
		case slices.ContainsFunc(k.topics.deletions, func(d *deletion) bool { return d.mayDelete(k.startOfGap(e)) }):
		case e.batch != nil && e.life < k.topics.marked[e.batch.Topic]:
		case e.batch != nil && !e.mayExpire:
			k.expiredWrongly(e)
		case c.p.audits && e.batch != nil && k.topics.expiring[e.batch.Topic]:
			k.sim.cover.hitLocked(k.sim, "record expired")
		case c.p.audits && c.what == "cat TrimStreams" && k.sim.retained: // with rules, a shard's retention trims
		default:
			k.violated(ruleFinal, "%s deleted %q at %s of %q, which nobody asked for", c.p.name, short(e.payload), e.pos, s.Name)
		}
	}
}

// readDeletes notes the jobs and partitions whose recorded deletes a step has changed.
func (k *checker) readDeletes() {
	k.topics.justDeleted = nil
	streams := slices.Clone(jobStreams)
	for _, p := range partitions {
		streams = append(streams, streamOf(p))
	}
	for _, name := range streams {
		d, err := stranded.DeletionOf(context.Background(), k.sim.cat, name)
		asked := slices.ContainsFunc(k.topics.deletions, func(d *deletion) bool { return d.names(name) })
		if of, _, _ := topic.DefaultPrefix.Parse(name); err == nil && d.Deletion != k.topics.recorded[name] && (asked || k.topics.marked[of] > 0) {
			k.topics.recorded[name], k.topics.justDeleted = d.Deletion, append(k.topics.justDeleted, name)
		}
	}
}

// deletionsFinished is checked once a writer has run without faults.
func (k *checker) deletionsFinished() {
	for _, name := range topicNames {
		if k.topicNow(name).deleting {
			k.violated(ruleFinal, "the deletion of topic %q does not finish", name)
		}
	}
}

// duringAll is during for the partitions of one request, each of which has its own result.
func (k *checker) duringAll(requests []*topics.RecordDeletion, send func()) {
	if len(requests) == 0 {
		send()
		return
	}
	r := requests[0]
	_ = k.during(&deletion{target: streamOf(r.Partition), before: r.Before}, func() error {
		k.duringAll(requests[1:], send)
		return r.Err
	})
}
