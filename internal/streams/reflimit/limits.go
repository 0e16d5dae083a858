package reflimit

import "cmp"

// Limits apply to each shard. Zero fields take the defaults, which only tests and the simulator change.
type Limits struct {
	// A shard is compacted once it has this many Refs in at least this many Slots.
	Refs, Slots int
	// A pack of at least Streams streams is wide, and may be merged in groups of Fan.
	Streams, Fan int
}

const (
	// defaultRefs take about 4 MB in the catalog, and 36 MB in the auditor that compacts them.
	defaultRefs = 12_000
	// defaultSlots keeps the packs few compared with the uploads.
	defaultSlots = 6
	// With fewer than defaultStreams members of under 1 MiB, any two packs fit a batch of 1 GiB.
	defaultStreams = 512
	// defaultFan leaves a stream two refs per generation.
	defaultFan = 3
)

// Load is a shard's uncompacted refs and slots, as a multiple of what makes it due for compaction.
func (l Limits) Load(refs, slots int) float64 {
	return min(float64(refs)/float64(l.refs()), float64(slots)/float64(cmp.Or(l.Slots, defaultSlots)))
}

// Wide reports whether a pack of so many streams is wide.
func (l Limits) Wide(streams int) bool { return streams >= l.streams() }

// MergeFan returns how many packs make a merge due, after a pack has joined so many refs of so many
// streams. Streams that rarely recur keep the usual fan, because merging them would save few refs.
// Earlier merges cost more requests, so they also need a generation that would exceed Refs.
func (l Limits) MergeFan(usual, refs, streams int) int {
	recur := 2*refs >= 3*streams
	tooManyRefs := usual*streams > l.refs()
	if recur && tooManyRefs && l.Wide(streams) {
		return min(usual, cmp.Or(l.Fan, defaultFan))
	}
	return usual
}

func (l Limits) refs() int { return cmp.Or(l.Refs, defaultRefs) }

func (l Limits) streams() int { return cmp.Or(l.Streams, defaultStreams) }
