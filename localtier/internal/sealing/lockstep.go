package sealing

import (
	"sync"
	"time"

	"github.com/strandline/strandline/segment"
)

// Callers that wait for each acknowledgement send nothing while the window runs, so it only delays
// them. Such a shard skips its window, as far as the writer has budget to spare. A paced load must
// keep it, and can look the same for a moment. So callers first have to show, in rounds that wait
// for the window, that they follow each upload promptly and are then silent.
//
// A client that gathers rows while it waits behaves like that too, but its requests shrink when
// uploads come sooner. That ends the skipping, and lengthens the next trial.
//
// Callers that have passed their trial need no other after a pause, as long as they behave as before.

const (
	// promptness is how soon after an upload the next append must follow. It allows for starting a process.
	promptness = 40 * time.Millisecond
	// perCaller extends it, up to twice as long, because a server takes time to respond to many.
	perCaller = 100 * time.Microsecond
	// silence is how long nothing must arrive before an upload ends. Few paced loads pause that long by chance.
	silence = 150 * time.Millisecond
	// A trial takes from minTrial to maxTrial rounds. It grows after a run of fewer than shortRun skips.
	minTrial, maxTrial = 2, 256
	shortRun           = 8
	// A trial follows firstRun skips, because a paced load at about the speed of the uploads never ends
	// a run. Each such trial doubles the next run, up to maxRun, until a run ends for another reason.
	firstRun, maxRun = 128, 1024
	// pause is how long recognised callers must be idle for their next append to begin a new series.
	pause = 250 * time.Millisecond
	// forgetAfter without an append, the next callers are probably others, and get the shortest trial.
	forgetAfter = 2 * time.Second
)

// round is the appends that wait for one early upload.
type round struct {
	appends, rows int
	stray         bool // one of them did not follow an upload promptly
	skipped       bool // it did not have to wait for the window
	excused       bool // callers may arrive during its upload; see lockstep.excuse
}

// lockstep recognises callers that wait for each acknowledgement. It is safe for concurrent use.
type lockstep struct {
	mu                    sync.Mutex
	open                  round
	uploading             *round
	expected              int // appends of the last round
	expectedBefore        int // of the round before it
	arrivedAt, uploadedAt time.Time

	passed, extraTrial int // rounds
	leastRows          int // of a round of the trial, without the first, whose rows were gathered before it
	skips, extraRun    int
	excusedAt          int // skips at the last excuse other than a pause
	skippedRows        int // without the first skip, whose rows were gathered during a window
}

func (l *lockstep) recognised() bool { return l.passed >= minTrial+l.extraTrial }

// restart begins a new trial.
func (l *lockstep) restart() {
	switch {
	case l.skips >= shortRun:
		l.extraTrial = 0
	case l.recognised():
		l.extraTrial = min(4*l.passed, maxTrial) - minTrial
	default:
		l.extraTrial = max(l.extraTrial-1, 0)
	}
	l.passed, l.skips, l.skippedRows, l.extraRun, l.excusedAt = 0, 0, 0, 0, 0
}

// arrive records an append that waits for a segment's upload, and reports whether the seal loop has to
// check again. sealed means that the upload is the one in progress.
func (l *lockstep) arrive(rows int, sealed bool, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if sealed && l.uploading != nil { // it was written before the seal, and its fsync ended after it
		l.uploading.appends++
		l.uploading.rows += rows
		return false
	}
	if !l.prompt(now) && !l.excuse(now) {
		l.open.stray = true
		l.restart()
	}
	if now.Sub(l.arrivedAt) > forgetAfter {
		l.extraTrial = 0
	}
	l.open.appends++
	l.open.rows += rows
	l.arrivedAt = now
	return l.recognised() && l.open.appends == l.expected
}

// patience is how long after an upload the callers may take to return.
func (l *lockstep) patience() time.Duration {
	return promptness + min(time.Duration(l.expected)*perCaller, promptness)
}

// prompt reports whether an append at this time fits callers that wait for each upload.
func (l *lockstep) prompt(now time.Time) bool {
	if l.uploading != nil {
		return l.uploading.excused
	}
	return now.Sub(l.uploadedAt) <= l.patience()
}

// excuse reports whether recognised callers may continue although this append is not prompt. They may
// after a pause, and otherwise once per shortRun skips. The round then gathers them again.
func (l *lockstep) excuse(now time.Time) bool {
	idle := l.uploading == nil && l.open.appends == 0 && now.Sub(l.uploadedAt) > pause
	rare := l.skips >= l.excusedAt+shortRun
	if !l.recognised() || !idle && !rare {
		return false
	}
	if !idle {
		l.excusedAt = l.skips
	}
	if l.uploading != nil {
		l.uploading.excused = true
		return true
	}
	l.open.excused, l.uploadedAt = true, now
	l.expected = max(l.expected, l.expectedBefore) // callers seldom all stop in the same round
	return true
}

// gains reports whether the open round may skip the window: the rounds have kept over half of their size.
func (l *lockstep) gains() bool {
	if !l.recognised() || l.open.appends == 0 {
		return false
	}
	return 2*(l.skippedRows+l.open.rows) > l.leastRows*l.skips
}

// skip reports whether the open round may skip the window, after waiting for its other callers.
func (l *lockstep) skip(now time.Time) (gather time.Duration, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	incomplete := l.recognised() && l.open.appends < l.expected
	if left := l.patience() - now.Sub(l.uploadedAt); incomplete && left > 0 {
		return left, true
	}
	return 0, l.gains()
}

// skipAlone is skip for a single caller.
func (l *lockstep) skipAlone() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.expected == 1 && l.gains()
}

func (l *lockstep) sealed() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open.skipped = l.gains()
	l.uploading, l.open = new(l.open), round{}
}

func (l *lockstep) uploaded(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.uploading
	if r == nil {
		return
	}
	l.uploading, l.uploadedAt = nil, now
	l.expectedBefore, l.expected = l.expected, r.appends
	if r.excused {
		l.expected += l.open.appends
	}
	interrupted := r.stray || l.open.stray
	switch {
	case interrupted || r.appends == 0:
	case r.skipped:
		l.countSkip(r.rows)
	case l.recognised():
		l.restart()
		if r.excused {
			l.extraTrial = 0 // these are probably other callers
		}
	case now.Sub(l.arrivedAt) >= silence:
		if l.passed <= 1 || r.rows < l.leastRows {
			l.leastRows = r.rows
		}
		l.passed++
	}
}

func (l *lockstep) countSkip(rows int) {
	if l.skips > 0 {
		l.skippedRows += rows
	}
	l.skips++
	if run := firstRun + l.extraRun; l.skips == run {
		l.restart()
		l.extraRun = min(2*run, maxRun) - firstRun
	}
}

// CallerWaits records a native request that is about to wait for a segment's upload.
func (s *Sealer) CallerWaits(id segment.ID, rows int) {
	if s.opts.Pacing != PaceBucket {
		return
	}
	now, sealed := time.Now(), uint64(id) <= s.lastSealed.Load()
	s.opts.Budget.callers.arrive(rows, sealed, now)
	if s.callers.arrive(rows, sealed, now) {
		s.wake()
	}
}

// skipForCallers is lockstep.skip for the shard's callers, or for one that uses the writer's shards in turn.
func (s *Sealer) skipForCallers(now time.Time) (gather time.Duration, ok bool) {
	if s.opts.Budget.callers.skipAlone() {
		return 0, true
	}
	return s.callers.skip(now)
}
