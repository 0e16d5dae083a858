package bulk

import "slices"

// sentBatches are the batches from the oldest one with an append that is not acknowledged.
type sentBatches struct {
	batches []*sentBatch
	waiting map[string][]sentAppend // each stream's unacknowledged appends, in order
}

type sentBatch struct {
	*rowBatch
	unacknowledged int
}

type sentAppend struct {
	*streamAppend
	of *sentBatch
}

func (s *sentBatches) add(b *rowBatch) {
	if b.count == 0 {
		return
	}
	if s.waiting == nil {
		s.waiting = map[string][]sentAppend{}
	}
	sent := &sentBatch{rowBatch: b}
	for _, a := range slices.Concat(b.rounds...) {
		s.waiting[a.stream] = append(s.waiting[a.stream], sentAppend{a, sent})
		sent.unacknowledged++
	}
	s.batches = append(s.batches, sent)
}

// acknowledge marks a stream's oldest unacknowledged append.
func (s *sentBatches) acknowledge(stream string) {
	queue := s.waiting[stream]
	queue[0].acknowledged = true
	queue[0].of.unacknowledged--
	if s.waiting[stream] = slices.Delete(queue, 0, 1); len(queue) == 1 {
		delete(s.waiting, stream)
	}
	for len(s.batches) > 0 && s.batches[0].unacknowledged == 0 {
		s.batches = slices.Delete(s.batches, 0, 1)
	}
}

// outstanding joins the batches, for the report of a failure. All lines before its first are stored.
func (s *sentBatches) outstanding() *rowBatch {
	all := &rowBatch{}
	for i, b := range s.batches {
		if i == 0 {
			all.line = b.line
		}
		all.last = b.last
		all.rounds = append(all.rounds, b.rounds...)
	}
	return all
}
