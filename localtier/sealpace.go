package localtier

import (
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
)

// How often a shard may seal early. Requests bound that on a real bucket, and files in a directory.

const (
	// A directory has no request bill. Its rate is one that an auditor can compact.
	directoryWindow = time.Millisecond
	directoryRate   = 500
	// shortWindow is the longest window that costs a waiting append no more than its upload does.
	shortWindow = 5 * time.Millisecond

	// A shard on a directory returns to DefaultSharedWindow at these limits. With default settings,
	// slots are compacted within ten minutes and deleted within twenty more.
	maxCompactionLag = 15 * time.Minute
	maxStoredSlots   = directoryRate * 25 * 60
	minFreeInodes    = 100_000
)

// pacing is why a shard may deviate from Config.SharedWindow.
type pacing int

const (
	paceFixed     pacing = iota // the user has set the window
	paceBucket                  // blocked producers may shorten it
	paceDirectory               // too many files may lengthen it
)

// forBuckets precedes withDefaults. Without compaction, small slots would stay.
func (c Config) forBuckets(stores objstore.Set, compacted bool) Config {
	billed := func(s *objstore.Store) bool { return !strings.HasPrefix(s.Name(), "file://") }
	directory := compacted && len(stores) > 0 && !slices.ContainsFunc(stores, billed)
	if directory {
		set(&c.PublishRate, directoryRate)
	}
	if c.SharedWindow == 0 && directory {
		c.pacing, c.SharedWindow = paceDirectory, directoryWindow
	} else if c.SharedWindow == 0 {
		c.pacing = paceBucket
	}
	return c
}

// newSealBudget paces the early seals of a writer. Each shard holds at most one
// reservation and they are served in order, so active shards get equal shares. A small
// burst lets a few idle shards seal together. The refill is lower by one burst per five
// seconds, so that the burst does not take the average above the limit.
func newSealBudget(perSecond int) *rate.Limiter {
	burst := max(1, perSecond/8)
	return rate.NewLimiter(rate.Limit(float64(perSecond)-float64(burst)/5), burst)
}

// untilSpare returns how long it takes until the budget has a seal that no other shard has reserved.
func untilSpare(budget *rate.Limiter, now time.Time) time.Duration {
	return time.Duration((1 - budget.TokensAt(now)) / float64(budget.Limit()) * float64(time.Second))
}

func (s *shardLog) window() time.Duration {
	if s.tooManyFiles.Load() {
		return DefaultSharedWindow
	}
	return s.cfg.SharedWindow
}

// boundFiles slows a shard on a directory down while its slots accumulate.
func (s *shardLog) boundFiles() {
	if s.cfg.pacing != paceDirectory {
		return
	}
	reason := auditorLag(s.chainRow(), s.now())
	if s.pressed() || slices.ContainsFunc(s.bucket.Set, lacksInodes) {
		reason = "the disk is low on space or inodes; free some"
	}
	if was := s.tooManyFiles.Swap(reason != ""); !was && reason != "" {
		s.log.Warn("uploading less often, to limit the number of files", "chain", s.chain.String(), "window", DefaultSharedWindow, "reason", reason)
	}
}

// auditorLag is empty while the auditor keeps up, or the shard has few slots anyway.
func auditorLag(row catalog.ChainRow, now time.Time) string {
	const fewSlots = 10_000
	switch {
	case row.AbsorbedEnd > row.Trimmed+maxStoredSlots:
		return "old slots are not being deleted; check the auditor and the consumers with strandline status"
	case row.AbsorbedEnd > row.Rewritten+fewSlots && !row.TransitSince.IsZero() && now.Sub(row.TransitSince) > maxCompactionLag:
		return "slots are not being compacted; check the auditor with strandline status"
	}
	return ""
}

// lacksInodes is false for a file system without a fixed number of them.
func lacksInodes(directory *objstore.Store) bool {
	var st unix.Statfs_t
	err := unix.Statfs(strings.TrimPrefix(directory.Name(), "file://"), &st)
	return err == nil && st.Ffree < min(st.Files/4, minFreeInodes)
}
