package sim

import (
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/segment"
)

// writeOff accounts for rows whose object the run destroyed in every bucket, once the catalog has
// lost them too. A rebuild must report them, unless they were the end of their chain and left
// no trace. A writer that still has them may salvage them.
func (k *checker) writeOff(v memory.View, missing []rebuild.Missing) {
	for _, rec := range k.model.records {
		at := segment.Pos{Epoch: rec.in.Epoch, Seq: rec.at}
		reported := slices.ContainsFunc(missing, func(m rebuild.Missing) bool {
			return m.Epoch == at.Epoch && m.Shard == rec.in.Shard && m.First <= at.Seq && at.Seq <= m.Last
		})
		if rec.inHistory && !reported || !k.isLost(rec.stream, at) {
			continue
		}
		ref := refFrom(v, rec.stream, at)
		switch {
		case !rec.inHistory:
		case ref == nil || at.Less(ref.FirstPos()):
			k.model.stream(rec.stream).remove(at)
			k.model.chain(rec.in).at(at.Seq).stream = "~missing"
		case ref.Kind != catalog.RefLost:
			continue
		}
		rec.inHistory, rec.destroyed = false, true
	}
}

// producersDestroyed reports whether the run destroyed every copy of a slot that carried the
// producer state of a row.
func (k *checker) producersDestroyed(r *record) bool {
	for _, o := range k.lost {
		if slot := o.footer.Slot; slot != nil && slot.Chain == r.chain && slot.Next > r.seq {
			return k.excused(exemptProducersLost, true)
		}
	}
	return false
}

// refFrom returns a stream's first ref that ends at or after a position, or nil.
func refFrom(v memory.View, stream string, at segment.Pos) *catalog.Ref {
	if s := v.Stream(stream); s != nil {
		for r := range v.StreamRefs(s.ID) {
			if !r.LastPos().Less(segment.Later(at, v.LiveFrom(r))) {
				return r
			}
		}
	}
	return nil
}

// boundsPrevious reports whether a rebuilt ref links to a deleted or lost position after the row
// before it. Of such rows the bucket may hold only an upper bound.
func (k *checker) boundsPrevious(v memory.View, r *catalog.Ref, before segment.Pos) bool {
	if !k.sim.rebuilt || !before.Less(r.PrevLast) || !r.PrevLast.Less(r.FirstPos()) {
		return false
	}
	for t := range v.Topologies() {
		if t.Epoch == r.PrevLast.Epoch && !k.isLive(v, r.Stream, segment.Chain{Epoch: t.Epoch, Shard: segment.ShardOf(r.Stream, t.Shards)}, r.PrevLast) {
			return true
		}
	}
	prev := refFrom(v, r.Stream, r.PrevLast)
	return prev != nil && prev.Kind == catalog.RefLost && prev.LastPos() == r.PrevLast
}

func (t *timeline) remove(at segment.Pos) {
	old := *t
	*t = timeline{total: []uint64{0}}
	for i := range old.at {
		if old.at[i] != at {
			t.add(old.at[i], old.chain[i], old.total[i+1]-old.total[i])
		}
	}
}

// destroyedAt reports whether a stream's row at a position was written off.
func (k *checker) destroyedAt(stream string, at segment.Pos) bool {
	return slices.ContainsFunc(k.model.records, func(r *record) bool {
		return r.destroyed && r.stream == stream && r.in.Epoch == at.Epoch && r.at == at.Seq
	})
}
