package sim

import (
	"context"
	"fmt"
	"slices"
)

// The promises of a backup.
const (
	ruleBackupRuns    Rule = "backup runs"    // it changes no source, and refuses only a damaged one
	ruleBackupRows    Rule = "backup rows"    // a restore has every live row that was uploaded before its round, and reports no loss
	ruleBackupDeletes Rule = "backup deletes" // it has every delete that was acknowledged before its round
	ruleBackupTopics  Rule = "backup topics"  // each topic has only its own records
	ruleBackupAtomic  Rule = "backup atomic"  // each transaction is whole or undone
	ruleBackupOffsets Rule = "backup offsets" // partitions continue after all offsets of the original and of groups
)

func (r *snapshotView) violated(rule Rule, format string, args ...any) {
	r.check.violated(rule, "snapshot %s: %s", r.id, fmt.Sprintf(format, args...))
}

func (r *snapshotView) count(what string, is bool) {
	if s := r.check.sim; is {
		s.cover.hitLocked(s, r.verb+" "+what)
	}
}

// compare checks a restore against the ledger.
func (r *restoredSite) compare(ctx context.Context) error {
	k, report := r.check, r.result.Report
	reportsLostRecord := k.backups.journalLost && report.ExpiryHeld
	if k.excused(exemptRebuildIncomplete, !r.end.intact || reportsLostRecord) {
		return nil
	}
	if r.result.Lossy() || !report.Verified || len(report.Damaged) > 0 {
		return fmt.Errorf("the source was intact, but the restore reports missing %+v, damaged %+v and %q", report.Missing, report.Damaged, report.Notes)
	}
	if err := r.readAll(ctx); err != nil {
		return err
	}
	r.count("a snapshot", true)
	r.count("a snapshot of several epochs", report.Epoch > 2)
	r.count("a snapshot of a rebuilt deployment", report.Generation > 1)
	r.count("a snapshot with an undone transaction", len(report.InDoubt) > 0)
	for _, stream := range sortedKeys(r.rows) {
		r.checkReturned(stream)
		r.checkComplete(stream)
	}
	if !k.sim.cfg.topics || k.broken() {
		return nil
	}
	return r.checkKafka(ctx)
}

// checkReturned checks that each row was appended, and was not deleted before the round.
func (r *snapshotView) checkReturned(stream string) {
	for _, row := range r.rows[stream] {
		record := r.check.model.byPayload[row.payload]
		if record == nil || record.stream != stream {
			r.violated(ruleBackupRows, "%q has %q at %s, which nobody appended to it", stream, short(row.payload), row.id.at)
			return
		}
		r.check.returned("snapshot "+r.id, r.start.at, record)
		if row.id.at.Less(r.start.trims[stream]) || r.start.expired[row.id] || r.wasRemoved(record) {
			r.violated(ruleBackupDeletes, "%q at %s of %q was deleted before the round", short(row.payload), row.id.at, stream)
			return
		}
	}
}

func (r *snapshotView) wasRemoved(record *record) bool {
	k := r.check
	if !r.start.removed[record] || !r.end.removed[record] { // a request in flight can store it in the next topic
		return false
	}
	return !k.excused(exemptInherited, record.inherited())
}

// checkComplete requires the rows that were uploaded before the round, and all before the last restored one.
func (r *snapshotView) checkComplete(stream string) {
	rows, entries := r.rows[stream], r.check.entriesByID(stream)
	for _, row := range r.end.live[stream] {
		id := rowID{stream, row}
		isFollowed := len(rows) > 0 && row.at.Less(rows[len(rows)-1].id.at)
		required := r.start.uploaded[id] || isFollowed
		r.count("a row that was uploaded during the round", r.has[id] && !r.start.uploaded[id])
		erasable := r.check.erasableAt(stream, row.at) != nil
		if required && !r.has[id] && !erasable && !r.mayOmit(entries[id]) {
			r.violated(ruleBackupRows, "%q lacks the live row at %s", stream, row.at)
			return
		}
	}
}

// mayOmit reports whether a record was cleaned, and the restore has what made it obsolete.
func (r *snapshotView) mayOmit(e *entry) bool {
	if e == nil || !r.end.cleaned[e] {
		return false
	}
	if e.isHole() || e.mayBeErased || e.decision.everHidden() {
		return true
	}
	for _, row := range slices.Backward(r.rows[e.stream]) {
		last := r.check.model.byPayload[row.payload]
		if last == nil || !row.visible || last.key != e.key {
			continue
		}
		if e.pos.Less(row.id.at) {
			r.count("the replacement of a cleaned record", true)
			return true
		}
		if !last.tombstone {
			return false // an older value is back
		}
		break
	}
	deleted := slices.ContainsFunc(r.check.topics.entries[e.stream], func(t *entry) bool {
		return t.key == e.key && (t.tombstone || t.mayBeErased) && r.end.cleaned[t] && !t.pos.Less(e.pos)
	})
	r.count("a partition without a removed tombstone", deleted)
	return deleted
}
