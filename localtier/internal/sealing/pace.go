package sealing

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
	// DirectoryWindow is short, because a directory has no request bill.
	DirectoryWindow = time.Millisecond
	// DirectoryRate is how many slots per second an auditor can compact.
	DirectoryRate = 500
	// ShortWindow is the longest window that costs a waiting append no more than its upload does.
	ShortWindow = 5 * time.Millisecond

	// A shard on a directory returns to Options.DefaultWindow at these limits. With default settings,
	// slots are compacted within ten minutes and deleted within twenty more.
	maxCompactionLag = 15 * time.Minute
	maxStoredSlots   = DirectoryRate * 25 * 60
	minFreeInodes    = 100_000
)

// Pacing is why a shard may deviate from Options.Window.
type Pacing int

// The kinds of pacing.
const (
	PaceFixed     Pacing = iota // the user has set the window
	PaceBucket                  // clients that wait for each upload may shorten it
	PaceDirectory               // too many files may lengthen it
)

// Budget is what the sealers of one writer share.
type Budget struct {
	seals                      *rate.Limiter
	callers                    lockstep // of all shards together
	blockedWarning, refWarning rate.Sometimes
}

// NewBudget paces the early seals of a writer. Each shard holds at most one
// reservation and they are served in order, so active shards get equal shares. A small
// burst lets a few idle shards seal together. The refill is lower by one burst per five
// seconds, so that the burst does not take the average above the limit.
func NewBudget(perSecond int) *Budget {
	burst := max(1, perSecond/8)
	return &Budget{
		seals:          rate.NewLimiter(rate.Limit(float64(perSecond)-float64(burst)/5), burst),
		blockedWarning: rate.Sometimes{Interval: ReportFor},
		refWarning:     rate.Sometimes{Interval: ReportFor},
	}
}

// untilSpare returns how long it takes until the budget has a seal that no other shard has reserved.
func untilSpare(budget *rate.Limiter, now time.Time) time.Duration {
	return time.Duration((1 - budget.TokensAt(now)) / float64(budget.Limit()) * float64(time.Second))
}

// Window returns the current interval between early seals.
func (s *Sealer) Window() time.Duration {
	if s.tooManyFiles.Load() {
		return s.opts.DefaultWindow
	}
	return s.opts.Window
}

// BoundFiles slows a shard on a directory down while its slots accumulate.
func (s *Sealer) BoundFiles() {
	if s.opts.Pacing != PaceDirectory {
		return
	}
	reason := auditorLag(s.shard.ChainRow(), s.Now())
	if s.shard.LowOnDisk() || slices.ContainsFunc(s.Bucket.Set, lacksInodes) {
		reason = "the disk is low on space or inodes; free some"
	}
	if was := s.tooManyFiles.Swap(reason != ""); !was && reason != "" {
		s.Logger.Warn("uploading less often, to limit the number of files", "chain", s.Chain.String(), "window", s.opts.DefaultWindow, "reason", reason)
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
