package rebuild_test

import (
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestCorruptPackWithTrimsAndNoJournal(t *testing.T) {
	onSite(t, func(s *site) {
		for range 3 {
			s.slot("a", "b", "a")
			s.compact()
		}
		s.slot("trimmed", "trimmed")
		s.trim("trimmed", 1)
		s.drain()
		s.dropJournal()
		key := s.keys(segment.PackPrefix)[1]
		body := s.get(key)
		s.put(key, body[:len(body)-20])
		s.expectMissing(s.rebuild(), ":4-6", "a:4-6", "b:4-6")
		s.expectMissing(s.rebuild(), "a:4-6", "b:4-6")
		s.expectLost("a")
		s.checkStream("trimmed")
		s.put(key, body)
		s.recovers()
	})
}
