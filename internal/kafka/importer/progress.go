package importer

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/importer/logcopy"
)

const (
	// rateSamples is the window for the rate and the time left.
	rateSamples = 30
	// caughtUpSamples is how far a copy that has caught up may lag. It never reaches the end of a busy source.
	caughtUpSamples = 3
)

// Progress covers all topics that are being copied.
type Progress struct {
	Topics           int   `json:"topics"`
	Partitions       int   `json:"partitions"`
	CopiedBytes      int64 `json:"copied_bytes"` // in this run
	BytesPerSecond   int64 `json:"bytes_per_second"`
	TotalOffsets     int64 `json:"total_offsets"`
	RemainingOffsets int64 `json:"remaining_offsets"`
	// UnknownPartitions are not yet counted in the offsets.
	UnknownPartitions int `json:"unknown_partitions,omitempty"`
	// UncheckedOffsets are copied, but their holes have yet to be checked against the source.
	UncheckedOffsets int64 `json:"unchecked_offsets,omitempty"`
	// SecondsLeft is nil unless the backlog is shrinking.
	SecondsLeft *int64 `json:"seconds_left,omitempty"`
	CaughtUp    bool   `json:"caught_up"`
	// Retrying is one of the current temporary errors.
	Retrying string `json:"retrying,omitempty"`
}

type sample struct {
	Progress
	at        time.Time
	positions []logcopy.Position // of the known partitions
	stopped   bool               // a topic has a permanent error
}

func newSample(at time.Time, topics []logcopy.Progress) sample {
	s := sample{at: at, Progress: Progress{Topics: len(topics)}}
	for _, t := range topics {
		s.Partitions += len(t.Partitions)
		s.CopiedBytes += t.Bytes
		s.RemainingOffsets += t.Left()
		s.stopped = s.stopped || t.Err != nil
		if t.Retrying != nil && s.Retrying == "" {
			s.Retrying = t.Topic + ": " + t.Retrying.Error()
		}
		for _, p := range t.Partitions {
			if !p.Known {
				s.UnknownPartitions++
				continue
			}
			s.positions = append(s.positions, p)
			s.UncheckedOffsets += p.Unchecked
			s.TotalOffsets += max(p.End-p.Start, 0)
		}
	}
	return s
}

// meter derives rates from recent samples of the same partitions.
type meter struct{ samples []sample }

func (m *meter) add(s sample) Progress {
	if len(m.samples) > 0 && (m.samples[0].Partitions != s.Partitions || m.samples[0].UnknownPartitions != s.UnknownPartitions) {
		m.samples = nil
	}
	m.samples = append(m.samples[max(len(m.samples)-rateSamples, 0):], s)
	first, recent := m.samples[0], m.samples[max(len(m.samples)-1-caughtUpSamples, 0)]
	if old := len(m.samples) - 2 - caughtUpSamples; old >= 0 {
		m.samples[old].positions = nil // only recent ones are needed
	}
	seconds := s.at.Sub(first.at).Seconds()
	if seconds > 0 {
		s.BytesPerSecond = int64(float64(max(s.CopiedBytes-first.CopiedBytes, 0)) / seconds)
	}
	if s.UnknownPartitions > 0 {
		return s.Progress
	}
	if gained := first.RemainingOffsets - s.RemainingOffsets; gained > 0 {
		s.SecondsLeft = new(int64(min(math.Ceil(seconds*float64(s.RemainingOffsets)/float64(gained)), math.MaxInt32)))
	}
	healthy := s.Retrying == "" && !s.stopped
	s.CaughtUp = healthy && s.UncheckedOffsets == 0 && s.hasReached(recent)
	return s.Progress
}

// hasReached compares each partition with its earlier end, so that a busy one cannot hide a starved one.
func (s sample) hasReached(earlier sample) bool {
	return slices.EqualFunc(s.positions, earlier.positions, func(now, then logcopy.Position) bool { return now.Copied >= min(then.End, now.End) })
}

func (r *run) warnOfWaiting(topics []logcopy.Progress) {
	for _, t := range topics {
		for _, reason := range t.Waiting {
			r.report(Warning, t.Topic, "waiting for "+reason.Error())
		}
	}
}

// reportProgress reports at every tick until it is stopped. Unless caughtUp is nil, it sends that text
// once, and again after partitions were added or the failed topics changed.
func (r *run) reportProgress(ctx context.Context, caughtUp func(failed []string) string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		var m meter
		announced := 0 // partitions
		var announcedFailed []string
		wakeup.Poll{Every: r.Tick}.Repeat(ctx, func() {
			topics := r.copier.Progress()
			r.warnOfWaiting(topics)
			if r.restoring {
				omitGaps(topics)
			}
			p := m.add(newSample(time.Now(), topics))
			announced = min(announced, p.Partitions)
			failed := r.failures.names()
			changed := p.Partitions > announced || !slices.Equal(failed, announcedFailed)
			announce := p.CaughtUp && p.Topics > 0 && changed && caughtUp != nil
			p.CaughtUp = p.CaughtUp && len(failed) == 0
			if announce { // Finish may follow at once
				r.saveCheckpoints(ctx)
			}
			if p.Topics > 0 {
				r.send(Event{Kind: Progressed, Message: failedText(failed), Progress: &p, FailedTopics: failed})
			}
			if announce {
				announced, announcedFailed = p.Partitions, failed
				r.send(Event{Kind: CaughtUp, Message: caughtUp(failed), FailedTopics: failed})
			}
		})
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func failedText(failed []string) string {
	if len(failed) == 0 {
		return ""
	}
	return fmt.Sprintf("%s failed: %s.", printable.Count(len(failed), "topic"), someOf(failed))
}
