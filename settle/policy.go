package settle

import (
	"cmp"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/retries"
	"github.com/strandline/strandline/segment"
)

// Why a chain has nothing to settle now.
const (
	IdleEmpty = "no slot owes a settle now"
	IdleYoung = "the earliest standing slot is younger than settle-age, and transit is below settle-bytes"
	IdleLease = "another settler holds the lease of this duty"
)

// manySlots make a chain due unless SettleAge was raised. A shard that uploads four times per second
// reaches the default age first.
const manySlots = 2500

// batch is what one pass settles.
type batch struct {
	slots []catalog.StandingSlot
	jobs  []*job

	planned     time.Time     // before the refs were read
	trusted     time.Duration // how long the plan needs no recheck
	bulk        bool          // a pack merge of over bulkMergeBytes
	verifyFirst bool          // see excludeDamaged
}

// plan is the settle policy: pure, so that a test can read every decision.
//
// A chain is due when its earliest standing slot is SettleAge old, or when its
// standing transit passes SettleBytes or RefLimits. Then all of the window goes: slots that are
// younger ride along, so that the number of objects depends on bytes, not on how
// often slots come of age.
func plan(w *catalog.Window, cfg Config, holder catalog.Holder) (batch, string) {
	slots := settleable(w.Slots)
	if len(slots) == 0 {
		return batch{}, IdleEmpty
	}
	if slots[0].Marker.Class == segment.ClassExpress {
		cfg.SettleAge = min(cfg.SettleAge, cfg.ExpressMaxAge)
	}
	age := w.Now.Sub(slots[0].Sealed)
	many := w.Chain.AbsorbedEnd >= slots[0].ID+manySlots && cfg.SettleAge <= DefaultSettleAge
	manyRefs := cfg.RefLimits.Load(w.PendingRefs, int(w.Chain.AbsorbedEnd-slots[0].ID)) >= 1
	young := age < cfg.SettleAge && w.Chain.TransitBytes < cfg.SettleBytes && !many && !manyRefs
	// Status reports a failure until its retry succeeds, so the retry does not wait for a full batch.
	retry := slices.ContainsFunc(slots, func(s catalog.StandingSlot) bool { return retries.IsFailure(s.Marker.LastError) })
	if young && !retry {
		return batch{}, IdleYoung
	}
	unmarked := slots[0].Marker.Version == 0 // nothing records that these slots have failed
	b := batch{slots: slots, verifyFirst: retry || unmarked}
	pack := chainPack(w.Chain.Chain, slots[0].ID, slots[len(slots)-1].ID)
	pack.holder = holder
	members := membersOf(w.Refs, w.LiveFrom)
	getsObject := objectRule(members, cfg)
	for _, m := range members {
		if !getsObject(m) {
			pack.members = append(pack.members, m)
			continue
		}
		j := streamJob(m)
		j.holder = holder
		b.jobs = append(b.jobs, j)
	}
	if len(pack.members) > 0 {
		// First: it takes the longest.
		b.jobs = append([]*job{pack}, b.jobs...)
	}
	return b, ""
}

// objectRule returns whether a member of a batch gets its own object. By default the size for that grows
// with the batch, because an object costs a PUT and a commit however small it is. Many streams of just
// over 1 MiB would otherwise cost 950 PUTs per GB. They leave the pack when it is merged.
func objectRule(members []*member, cfg Config) func(*member) bool {
	least := cfg.StreamObjectMin
	if !cfg.scaleObjectMin {
		return func(m *member) bool { return m.bytes() >= least }
	}
	var total int64
	for _, m := range members {
		total += m.bytes()
	}
	return func(m *member) bool {
		raw := m.bytes()
		amongFew := raw >= max(total/8, least)
		worthPut := raw >= 4*least && m.storedBytes() >= least
		tooLargeForPack := raw >= 16*least // its members are encoded in memory
		return amongFew || worthPut || tooLargeForPack
	}
}

// settleable leaves out void slots that hold rows: they wait for an operator's
// word (03 §2), and nothing may resolve their markers meanwhile. A batch is
// consecutive slots, so it ends there, or begins behind.
func settleable(slots []catalog.StandingSlot) []catalog.StandingSlot {
	for len(slots) > 0 && parked(&slots[0]) {
		slots = slots[1:]
	}
	for i := range slots {
		if parked(&slots[i]) {
			return slots[:i]
		}
	}
	return slots
}

func parked(s *catalog.StandingSlot) bool { return s.Void && s.Next > s.First }

// membersOf groups refs by stream, in order of name: the order of the chunks in every
// source and every output. liveFrom is by stream id. It sorts all in place, and the members
// share its memory.
func membersOf(all []catalog.Ref, liveFrom map[int64]segment.Pos) []*member {
	slices.SortFunc(all, func(a, b catalog.Ref) int {
		return cmp.Or(cmp.Compare(a.Stream, b.Stream), a.FirstPos().Compare(b.FirstPos()))
	})
	var out []*member
	for len(all) > 0 {
		name, n := all[0].Stream, 1
		for n < len(all) && all[n].Stream == name {
			n++
		}
		refs := all[:n]
		all = all[n:]
		m := &member{stream: name, liveFrom: liveFrom[refs[0].StreamID]}
		if m.runs = runsOf(refs, m.liveFrom); len(m.runs) > 0 {
			out = append(out, m)
		}
	}
	return out
}

// chainPack is the job of a pack of a chain's slots from first to last.
func chainPack(c segment.Chain, first, last segment.ID) *job {
	return &job{kind: segment.ObjPack, key: func(rev uint32) string { return segment.PackKey(c, first, last, rev) }}
}

// streamJob is the job of a stream object. Its key is that of the first ref's
// first row, also if live_from cuts that ref: a trim between a crash and the
// re-run must not change the key that the re-run derives.
func streamJob(m *member) *job {
	first := &m.runs[0].refs[0]
	return &job{
		kind: segment.ObjStream, members: []*member{m},
		key: func(rev uint32) string { return segment.StreamKey(m.stream, first.Epoch, first.First, rev) },
	}
}
