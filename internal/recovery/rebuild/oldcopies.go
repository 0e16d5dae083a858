package rebuild

import (
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// Cleaning drops a tombstone or the record of an abort only once the bucket has no older copy of the
// rows that it hides. An old object that is put back from a backup can therefore reveal those rows.

// mayBeCleaned reports whether a stream can have had rows that nothing hides any more.
func (r *run) mayBeCleaned(s *stream) bool {
	name, _, ok := topic.Prefix(r.state[topic.PrefixKey]).Parse(s.name)
	return ok && (r.forgotAborts || topic.WasCompactedIn(r.state, name))
}

// refusesSurvivor reports whether a deleted slot would fill a loss with rows that may have been cleaned.
func (r *run) refusesSurvivor(lost []*piece) bool {
	if r.fromBackup { // the slot was live in the snapshot, and a restore must return its rows
		return false
	}
	i := slices.IndexFunc(lost, func(p *piece) bool { return r.mayBeCleaned(p.track.stream) })
	if i >= 0 {
		r.note("%s has missing rows of %q, but is not used: it is an old copy, and can also have aborted or replaced records. "+
			"strandline inspect --rows prints them.", lost[i].object.key, lost[i].track.stream.name)
	}
	return i >= 0
}

// noteOldCopies reports the partitions in which an older object is used because a later revision is
// lost. That object is then the only copy of its rows, so no note may advise deleting it.
func (r *run) noteOldCopies() {
	for _, s := range r.sorted {
		if !r.mayBeCleaned(s) || r.snapshotHasAllOf(s) {
			continue
		}
		for _, t := range s.tracks {
			if old := r.oldCopyIn(t); old != nil {
				r.caveats.DeletedMayReturn = true
				r.note("Stream %q is read from %s, because a newer copy of its rows is lost. If the object in use came from a backup, "+
					"aborted or replaced records may have returned. Keep the object, which is the only copy of these rows. Check the records with strandline cat, "+
					"and replace or delete those that returned.", s.name, old.key)
				break
			}
		}
	}
}

// snapshotHasAllOf reports whether the bucket is a whole snapshot that lacks no row of a stream. Its old
// objects then come with the tombstones and the aborts that hide their rows; see outdatesBucket.
func (r *run) snapshotHasAllOf(s *stream) bool {
	isLost := func(p *piece) bool { return p.object == nil && p.accepted == nil }
	lacksRows := func(t *track) bool { return slices.ContainsFunc(t.chosen, isLost) }
	return r.fromBackup && !slices.ContainsFunc(s.tracks, lacksRows)
}

func (r *run) oldCopyIn(t *track) *object {
	for i := range t.spans {
		s := &t.spans[i]
		if holder := r.objects[s.key]; s.key == "" || holder != nil && len(holder.pieces) > 0 {
			continue
		}
		for _, p := range t.within(interval{s.first, s.last + 1}) {
			o := p.object
			isOlder := o != nil && o.revision < revisionOf(s.key) && o.mayHaveBeenDeleted(t.chain.known.Condemned)
			if isOlder && !t.keptLater(s, p) {
				return o
			}
		}
	}
	return nil
}

// keptLater reports whether a later revision than the span's still has every row that p has of it.
// The span's object was then replaced, not lost, and had cleaned none of them. p can be a delayed upload.
func (t *track) keptLater(s *span, p *piece) bool {
	var kept intervals
	for _, later := range t.pieces {
		isLater := later.object != nil && later.object.revision > revisionOf(s.key)
		isWhole := !later.corrupt && !later.codec.HasGaps()
		if isLater && isWhole {
			kept = append(kept, interval{later.First, later.Last + 1})
		}
	}
	return len(kept.merged().gaps(interval{max(s.first, p.First), min(s.last, p.Last) + 1})) == 0
}

func (o *object) mayHaveBeenDeleted(condemned segment.ID) bool {
	return o.slot == nil || o.slot.ID < condemned
}
