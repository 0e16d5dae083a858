package sim

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
)

func TestLostTermDoesNotServeWhileTheBucketIsAway(t *testing.T) {
	playScript(t, func(s *script) {
		s.backUp()
		w := s.spawn("w1")
		s.before(w, "store put meta/witness", func(*call) {
			s.restore(false)
			s.bucketAway(time.Hour)
		})
		err := s.open(w)
		s.bucketAway(0)
		s.expect(witness.IsStale(err), ruleRollback, "opening a shard in a lost term returned %v", err)
	})
}

// Without the witness, such a directory looks like one of another deployment. The end of the run
// follows the error's advice, and checks that the rows are kept.
func TestRowsOfALostFirstTermAreSalvagedAfterARebuild(t *testing.T) {
	playScript(t, func(s *script) {
		s.backUp()
		w := s.spawn("w1")
		s.before(w, "store put meta/witness", func(*call) { s.bucketAway(time.Hour) })
		s.must(s.open(w))
		s.must(s.append(w, localtier.AckLocal))
		s.crash(w)
		s.bucketAway(0)
		s.restore(false)
		err := s.open(s.spawn("w1"))
		advised := errors.Is(err, localtier.ErrLeftover) && strings.Contains(err.Error(), "strandline rebuild")
		s.expect(advised, ruleRollback, "opening the directory returned %v", err)
		s.recovery.requested = true
	})
}
