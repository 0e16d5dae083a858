package kafka

import (
	"math"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/topics"
)

const (
	// sessionPartitionBytes is what a session keeps for a partition, apart from its topic's name.
	sessionPartitionBytes = 640
	// A request with either epoch lists all its partitions.
	newSessionEpoch, noSessionEpoch = 0, -1
	// minImplicitPartitions is the size from which a request gets an implicit session.
	minImplicitPartitions = 32
	// maxFetchBytes holds a topic's 10,000 partitions under any memory limit; see plainFetch.
	maxFetchBytes = 384 << 10
)

// fetchSession is the fetch session of a connection, which has at most one. So no other client can
// use it or evict it. The zero value is none.
type fetchSession struct {
	*topics.FetchSession
	id, epoch   int32 // of the next request
	longestName int
	held        reservation
}

func (s *fetchSession) close() {
	if s.FetchSession != nil {
		s.Close()
	}
	s.held.release()
	*s = fetchSession{}
}

// apply starts, updates or ends the session. It returns nil if the request is served without one.
func (s *fetchSession) apply(req *kmsg.FetchRequest, memory *budget) (_ *topics.FetchSession, code int16) {
	byID, starts := req.Version >= 13, req.SessionEpoch == newSessionEpoch
	switch {
	case req.Version < 7:
		return nil, codeNone
	case starts:
		s.close()
		*s = fetchSession{FetchSession: topics.NewFetchSession(byID), id: 1 + rand.Int32N(math.MaxInt32)}
	case req.SessionEpoch <= noSessionEpoch || req.SessionID == 0:
		if s.id != 0 && req.SessionID == s.id {
			s.close()
		}
		return nil, codeNone
	case req.SessionID != s.id:
		return nil, codeFetchSessionIDNotFound
	case req.SessionEpoch != s.epoch:
		return nil, codeInvalidFetchSessionEpoch
	case byID != s.ByID():
		return nil, codeFetchSessionTopicIDError
	}
	s.update(req)
	switch fits := s.held.tryGrow(memory, s.bytesFor(s.Len())); {
	case fits && (starts || s.Len() > 0):
		s.epoch = s.epoch%math.MaxInt32 + 1
		return s.FetchSession, codeNone
	case fits: // it has forgotten all its partitions
		req.Topics = nil
	case !starts:
		code = codeFetchSessionIDNotFound
	}
	s.close()
	return nil, code
}

func (s *fetchSession) bytesFor(partitions int) int64 {
	return max(int64(partitions)*int64(sessionPartitionBytes+s.longestName), s.held.bytes) // its map does not shrink
}

// applyImplicit keeps a session with the ID 0 for a client that lists many partitions in every request,
// as librdkafka does. It returns nil if there is none. Half of the memory is left to requested sessions.
func (s *fetchSession) applyImplicit(q *topics.FetchRequest, memory *budget) *topics.FetchSession {
	if s.id != 0 {
		return nil
	}
	if len(q.Partitions) < minImplicitPartitions {
		s.close()
		return nil
	}
	if byID := q.IDs != nil; s.FetchSession == nil || s.ByID() != byID {
		s.close()
		s.FetchSession = topics.NewFetchSession(byID)
	}
	for _, p := range q.Partitions {
		s.longestName = max(s.longestName, len(p.Topic))
	}
	need := s.bytesFor(len(q.Partitions))
	crowded := memory.used.Load()+need-s.held.bytes > memory.size/2
	if crowded || !s.held.tryGrow(memory, need) || !s.SetAll(q) {
		s.close()
	}
	return s.FetchSession
}

func (s *fetchSession) update(req *kmsg.FetchRequest) {
	for _, t := range req.Topics {
		s.longestName = max(s.longestName, len(t.Topic))
		for _, p := range t.Partitions {
			s.Set(fetchKey(t.Topic, t.TopicID, p.Partition), p.FetchOffset, max(int(p.PartitionMaxBytes), 0))
		}
	}
	if req.SessionEpoch == newSessionEpoch {
		return
	}
	for _, t := range req.ForgottenTopics {
		for _, p := range t.Partitions {
			s.Forget(fetchKey(t.Topic, t.TopicID, p))
		}
	}
}

func fetchKey(name string, id topics.UUID, index int32) topics.FetchKey {
	return topics.FetchKey{Partition: topics.Partition{Topic: name, Index: index}, ID: id}
}

// plainFetch reports whether all but a small part of a Fetch request is partitions without tagged
// fields, which decode into a few times their size. Only then may it exceed the limit of other
// requests; see decodeFactor.
func plainFetch(r reader, version int16) bool {
	since := func(first int16, bytes int64) int64 {
		if version < first {
			return 0
		}
		return bytes
	}
	flexible := version >= 12
	length := func(size int64) int64 {
		if flexible {
			return int64(r.uvarint()) - 1
		}
		return r.fixed(size)
	}
	untagged := func() bool { return !flexible || r.uvarint() == 0 }
	r.take(17 + since(7, 8) - since(15, 4))
	ok := true
	for n := length(4); ok && n > 0; n-- {
		if version >= 13 {
			r.take(16)
		} else {
			r.take(length(2))
		}
		partitions := length(4)
		for ok = partitions > 0; ok && partitions > 0; partitions-- {
			r.take(16 + since(5, 8) + since(9, 4) + since(12, 4))
			ok = untagged() && !r.failed
		}
		ok = ok && untagged()
	}
	return ok && !r.failed && len(r.rest) <= maxAnonymousBytes
}
