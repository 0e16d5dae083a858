package sim

import (
	"testing"

	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
)

// A resumed delete uses a batch of cuts, which removes only the rows that it had listed.
func TestResumedPrefixDeleteSparesLaterRows(t *testing.T) {
	playScript(t, func(s *script) {
		owner := s.publish(s.spawn("w1"))
		options := streamops.DeleteOptions{Progress: &streamops.PrefixProgress{}}
		first := s.spawn("op1")
		s.dieBefore(first, "cat DeleteStream", func() error { return first.removePrefix(scriptStream, options) })
		listed, err := s.cat.Stream(t.Context(), scriptStream)
		s.must(err)
		s.must(s.append(owner, localtier.AckShared))

		s.must(s.spawn("op2").removePrefix(scriptStream, options))
		after, err := s.cat.Stream(t.Context(), scriptStream)
		s.must(err)
		s.expect(after.LiveFrom == listed.Last.Next(), ruleDelete, "the stream is live from %s, want %s", after.LiveFrom, listed.Last.Next())
	})
}
