package rebuild

import (
	"cmp"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// pack is a pack and the positions of the slots from which it has rows.
type pack struct {
	*object
	from, to segment.ID // inclusive
}

func (r *run) packsByChain() map[segment.Chain][]pack {
	packs := map[segment.Chain][]pack{}
	for key, o := range r.objects {
		if o.kind != catalog.RefPack || o.absent {
			continue
		}
		if k, err := segment.ParseKey(key); err == nil {
			packs[k.Chain] = append(packs[k.Chain], pack{o, k.ID, k.LastID})
		}
	}
	return packs
}

// checkCorruptPacks reports the seqs that a corrupt pack may have held, where neither the journal
// nor a count of rows can show what is missing.
func (r *run) checkCorruptPacks(c *chain, packs []pack) {
	corrupt := slices.DeleteFunc(slices.Clone(packs), func(p pack) bool { return !p.corrupt })
	slices.SortFunc(corrupt, func(a, b pack) int { return cmp.Compare(a.key, b.key) })
	for _, p := range corrupt {
		if slices.ContainsFunc(packs, p.replacedBy) {
			continue
		}
		known := slices.Concat(c.described, c.lost, c.accounted()).merged()
		open := known.gaps(c.bounds(p, packs))
		if len(open) == 0 {
			continue
		}
		for _, in := range slices.Concat(c.described, c.lost).merged().gaps(interval{open[0].first, open[len(open)-1].next}) {
			c.lost, c.suspects = append(c.lost, in), append(c.suspects, suspect{interval: in, key: p.key})
			r.missing(c, Missing{
				First: in.first, Last: in.next - 1, Key: p.key, Possible: true,
				Reason: "the pack is corrupt, and nothing else records which rows of this range it held",
			})
		}
	}
}

// replacedBy reports whether compaction copied the live rows of p to a valid pack.
func (p pack) replacedBy(o pack) bool {
	if o.from == p.from && o.to == p.to {
		return !o.corrupt && o.revision > p.revision
	}
	return !o.corrupt && o.from <= p.from && p.to <= o.to && o.generation > 0 && (p.to < catalog.CleanedPackIDs || o.revision > p.revision)
}

// bounds returns the seqs between the rows of the slots before a pack and those after it.
func (c *chain) bounds(p pack, packs []pack) interval {
	in := interval{c.row.WatermarkSeq + 1, c.row.NextSeq}
	for _, o := range packs {
		if max(o.to, p.to) >= catalog.CleanedPackIDs { // such a pack can have rows of any slot
			continue
		}
		for i := range o.pieces {
			if o.to < p.from {
				in.first = max(in.first, o.pieces[i].Last+1)
			} else if o.from > p.to {
				in.next = min(in.next, o.pieces[i].First)
			}
		}
	}
	for i := range c.history {
		if s := &c.history[i]; !s.Void && s.ID > p.to {
			in.next = min(in.next, s.First)
		}
	}
	return in
}
