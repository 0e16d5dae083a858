package topics

import "github.com/strandline/strandline/segment"

// PartitionsPerShard counts the live partitions of the latest listing, without a query. It returns
// nil if there are none. The caller must not change the result.
func (s *Service) PartitionsPerShard(shards uint32) []int {
	d := s.LastDirectory()
	if d.partitions == 0 {
		return nil
	}
	if counts := d.perShard.Load(); counts != nil && len(*counts) == int(shards) {
		return *counts
	}
	counts, prefix := make([]int, shards), s.broker.PrefixCache().Get()
	for name, rec := range d.ByName {
		if rec.Deleting {
			continue
		}
		for i := range rec.Partitions {
			counts[segment.ShardOf(prefix.Stream(name, i), shards)]++
		}
	}
	d.perShard.Store(&counts)
	return counts
}
