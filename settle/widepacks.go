package settle

import (
	"slices"

	"github.com/strandline/strandline/catalog"
)

// Packs of many streams outgrow a batch before any stream is large enough for its own object. If they
// stayed, each GiB would add a ref per stream. So their streams move out, a batch at a time.

// mergeFan is the number of packs in the generation of the job's output that makes a merge due.
func (j *job) mergeFan(cfg *Config) int {
	refs := 0
	j.each(func(*catalog.Ref) { refs++ })
	return cfg.RefLimits.MergeFan(cfg.PackFan, refs, len(j.members))
}

// mergedObjectMin is the size from which a member of a merge gets its own object. The partitions
// of a keyed topic are about equally large, and by default they leave wide packs together. One that
// alternated between packs and objects would keep refs that neither policy joins.
func mergedObjectMin(members []*member, cfg *Config) int64 {
	if !cfg.scaleObjectMin || !cfg.RefLimits.Wide(len(members)) {
		return cfg.StreamObjectMin
	}
	sizes := make([]int64, len(members))
	for i, mem := range members {
		sizes[i] = mem.bytes()
	}
	slices.Sort(sizes)
	if median := sizes[len(sizes)/2]; median >= cfg.StreamObjectMin {
		return cfg.StreamObjectMin / 2
	}
	return 2 * cfg.StreamObjectMin
}

// planExtraction moves large streams out of wide packs that exceed a batch together. It returns
// no jobs for other packs.
func planExtraction(w *catalog.PackWindow, o order) (jobs []*job) {
	if len(w.Packs) < 2 || storedOf(w.Refs) <= o.bound {
		return nil
	}
	members := membersOf(w.Refs, w.LiveFrom)
	if !o.cfg.RefLimits.Wide(len(members)) {
		return nil
	}
	least := mergedObjectMin(members, o.cfg)
	large := slices.DeleteFunc(members, func(mem *member) bool { return mem.bytes() < least })
	for i, mem := range within(large, o.bound) {
		if cut := mem.bytes() < large[i].bytes(); cut && i > 0 {
			break // the rest of it might be too small to follow
		}
		jobs = append(jobs, o.streamJob(mem))
	}
	return jobs
}
