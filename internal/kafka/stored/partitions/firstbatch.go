package partitions

// firstBatch is a batch of an idempotent producer that follows no stored one. If the disk refuses it,
// the producer is unknown again, and could start at any sequence. Its next batch, which may already
// be in flight, would then be stored ahead of the retry.
type firstBatch struct {
	producer string
	start    uint64 // its epoch and first sequence; see sequenceAfter
}

// noteRefused remembers the first batches among appends that the disk has refused. counters.mu is held.
func (c *counter) noteRefused(marks []offsetMark) {
	for _, m := range marks {
		if m.first == nil {
			continue
		}
		if c.refused == nil {
			c.refused = map[string]uint64{}
		}
		c.refused[m.first.producer] = m.first.start
	}
}

// overtakesRefused reports whether an unknown producer must first repeat an earlier batch.
// A producer that gives that batch up starts a new epoch.
func (s *Shard) overtakesRefused(a *Append) bool {
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	c := s.counters.byStream[a.Stream]
	if c == nil {
		return false
	}
	refused, found := c.refused[a.ProducerName]
	start := sequenceAfter(a.producer, 0)
	sameEpoch := start>>epochShift == refused>>epochShift
	return found && sameEpoch && !NotAfter(a.ProducerName, start, refused)
}
