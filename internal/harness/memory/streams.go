package memory

import (
	"fmt"
	"math"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

func (t *tx) Stream(name string) (catalog.Stream, segment.Pos, error) {
	s, ok := t.streamName.get(name)
	if !ok {
		return catalog.Stream{}, segment.Pos{}, fmt.Errorf("%w: stream %v", catalog.ErrNotFound, name)
	}
	return s.Stream, t.liveFrom(s), nil
}

func (t *tx) StreamByID(id int64) (catalog.Stream, segment.Pos, error) {
	s, ok := t.stream.get(id)
	if !ok {
		return catalog.Stream{}, segment.Pos{}, fmt.Errorf("%w: stream %v", catalog.ErrNotFound, id)
	}
	return s.Stream, t.liveFrom(s), nil
}

// liveFrom is the effective live_from that a stream's newest chain gives it.
func (t *tx) liveFrom(s *streamRow) segment.Pos {
	c := segment.Chain{Epoch: s.Last.Epoch, Shard: s.lastShard}
	row, ok := t.chain.get(c)
	if !ok {
		return s.LiveFrom
	}
	return catalog.EffectiveLiveFrom(s.LiveFrom, c, row.WatermarkSeq)
}

func (t *tx) StreamsNamed(names []string) (map[string]*catalog.Stream, error) {
	found := make(map[string]*catalog.Stream, len(names))
	copies := make([]catalog.Stream, len(names))
	for i, name := range names {
		if s, ok := t.streamName.get(name); ok {
			copies[i] = s.Stream
			found[name] = &copies[i]
		}
	}
	return found, nil
}

func (t *tx) StreamsOfKey(k segment.Key) (ids []int64, _ error) {
	if k.Stream != "" {
		if s, ok := t.streamName.get(k.Stream); ok && k.IsOf(s.Name) {
			ids = append(ids, s.ID)
		}
		return ids, nil
	}
	for h := range t.streamHash.from(hashKey{k.StreamHash, math.MinInt64}) {
		if h.hash != k.StreamHash {
			break
		}
		if s, ok := t.stream.get(h.id); ok && k.IsOf(s.Name) {
			ids = append(ids, s.ID)
		}
	}
	return ids, nil
}

func (t *tx) LiveFroms(runs []catalog.Run) (live []segment.Pos, found int, _ error) {
	live = make([]segment.Pos, len(runs))
	for i := range runs {
		n := &runs[i].New
		s, okStream := t.stream.get(n.StreamID)
		row, okChain := t.chain.get(n.Chain)
		if okStream && okChain {
			live[i] = catalog.EffectiveLiveFrom(s.LiveFrom, n.Chain, row.WatermarkSeq)
			found++
		}
	}
	return live, found, nil
}

func (t *tx) LastStreamID() (int64, error) { return t.lastStream, nil }

func (t *tx) InsertStreams(streams []*catalog.Stream, shard segment.Shard) error {
	for _, s := range streams {
		hash, err := catalog.StreamHash(s.Name)
		if err != nil {
			return err
		}
		if hash != "" {
			t.streamHash.set(hashKey{hash, s.ID}, struct{}{})
		}
		t.putStream(&streamRow{Stream: *s, lastShard: shard})
		t.lastStream = max(t.lastStream, s.ID)
	}
	return nil
}

func (t *tx) PutTips(streams []*catalog.Stream, shard segment.Shard) error {
	for _, s := range streams {
		t.putStream(&streamRow{Stream: *s, lastShard: shard})
	}
	return nil
}

func (t *tx) PutLiveFrom(s *catalog.Stream) error {
	stored, _ := t.stream.get(s.ID)
	t.putStream(&streamRow{Stream: *s, lastShard: stored.lastShard})
	return nil
}
