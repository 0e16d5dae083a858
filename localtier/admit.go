package localtier

import (
	"fmt"
	"time"

	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

const (
	// retryFlush is about the time of a few group commits.
	retryFlush = 50 * time.Millisecond
	// retryPublish is about the time in which a bucket takes a slot.
	retryPublish = 2 * time.Second
	// retryDisk: somebody has to free space.
	retryDisk = 10 * time.Second
)

// admission decides whether a shard accepts new rows, before anything is written.
type admission struct {
	*shardenv.Env
	shard     admittingShard
	cfg       *Config
	progress  *progress
	disk      *freeDisk
	stalls    *stalls
	sequencer *sequencer
}

// admittingShard is what admission needs from its shard.
type admittingShard interface {
	Refusal() error
	leaseRefusalAt(now time.Time) error
	unpublished() (segments int, bytes int64)
}

// admit checks an append, sets the times of its rows, and cuts them into frames. It returns those in
// the memory of the empty slice to, and a bound on their size in the log.
func (a *admission) admit(to [][]segment.Row, q *request) ([][]segment.Row, int64, error) {
	if err := a.progress.refusal(); err != nil {
		return nil, 0, err
	}
	if err := a.Witness.Stale(); err != nil {
		return nil, 0, err
	}
	frames, size, err := a.admitRows(to, q)
	if err != nil {
		// A poisoned log comes before any other reason. If there is none, the log reports it when it gets the frames.
		if poison := a.WAL().Err(); poison != nil {
			err = a.sequencer.poisoned(poison)
		}
		return nil, 0, err
	}
	if !q.needsOneFrame() {
		return frames, size, nil
	}
	size += producerBytes
	if !fitsOneFrame(frames, size) {
		return nil, 0, fmt.Errorf("%w: one append of an idempotent producer, or one Kafka record, has to fit a frame of %d bytes: append fewer rows at once",
			ErrTooLarge, segment.MaxFrameBytes)
	}
	return frames, size, nil
}

// admitBytes is admit for a caller that has cut and measured its frames itself.
func (a *admission) admitBytes(size int64) error {
	if err := a.shard.Refusal(); err != nil {
		return err
	}
	if size == 0 {
		return nil
	}
	return a.pressure(a.Now(), size)
}

// confirmRoom keeps a full queue from accepting only some frames of an append. Of a single frame, the
// log decides that itself. The append lock is held, so nobody else adds to the queue.
func (a *admission) confirmRoom(frames int, size int64) error {
	if frames <= 1 {
		return nil
	}
	if queued := a.WAL().Unflushed(); queued > 0 && queued+size > a.maxQueued() {
		return a.sequencer.explain(wal.ErrBackpressure)
	}
	return nil
}

// maxQueued is how many bytes the log lets wait for the disk.
func (a *admission) maxQueued() int64 { return 2 * a.segmentBytes() }

func (a *admission) admitRows(to [][]segment.Row, q *request) ([][]segment.Row, int64, error) {
	now := a.Now()
	if err := a.shard.leaseRefusalAt(now); err != nil {
		return nil, 0, err
	}
	if len(q.rows) == 0 {
		return nil, 0, fmt.Errorf("%w: an append without rows", ErrInvalid)
	}
	q.stamp(now.UnixNano())
	rows := q.rows
	if q.partition != nil {
		rows = q.partition.Stored(rows)
	}
	frames, size, err := cutFrames(to, q.stream, rows)
	if err != nil {
		return nil, 0, err
	}
	if limit := a.maxQueued(); size > limit {
		return nil, 0, fmt.Errorf("%w: one append of %d bytes, at most %d: append fewer rows at once", ErrTooLarge, size, limit)
	}
	return frames, size, a.pressure(now, size)
}

// openMost bounds what unpublished counts beside the sealed segments, in segments: the
// log queues two at most, and the open one is no longer than two (a frame of the largest
// size may follow a SegmentStart of the largest size, and both fit two of the least
// segments).
const openMost = 4

// pressure compares an append with the limits on unpublished bytes and free disk space.
func (a *admission) pressure(now time.Time, size int64) error {
	full := func(retry time.Duration, format string, args ...any) error {
		return &BackpressureError{Chain: a.Chain, Reason: fmt.Sprintf(format, args...), RetryAfter: retry}
	}
	// Far below the limit, this avoids the log's lock.
	if a.progress.sealedBytes.Load()+openMost*a.segmentBytes() > a.cfg.MaxUnpublished-size {
		if _, bytes := a.shard.unpublished(); bytes+size > a.cfg.MaxUnpublished {
			a.stalls.noteOverLimit()
			return full(retryPublish, "%d bytes are waiting to be published, the limit is %d", bytes, a.cfg.MaxUnpublished)
		}
	}
	free, err := a.disk.leftAt(now)
	if err != nil {
		return fmt.Errorf("check free disk space: %w", err)
	}
	if free < a.cfg.MinFreeDisk {
		return &BackpressureError{
			Chain: a.Chain, Full: true, RetryAfter: retryDisk,
			Reason: fmt.Sprintf("%d bytes are free on the disk of %s, and --min-free-disk reserves %d", free, a.Dir, a.cfg.MinFreeDisk),
		}
	}
	return nil
}

func (a *admission) segmentBytes() int64 {
	if a.cfg.WAL.SegmentBytes != 0 {
		return a.cfg.WAL.SegmentBytes
	}
	return wal.DefaultSegmentBytes
}

// producerBytes bounds what a producer takes in a batch: its name and two varints.
const producerBytes = segment.MaxProducerName + 2*10

func fitsOneFrame(frames [][]segment.Row, size int64) bool {
	return len(frames) <= 1 && size <= segment.FrameHeaderBytes+segment.MaxFrameBytes
}

// rowBytes bounds what a row takes in a frame: three varints and its bytes.
func rowBytes(r *segment.Row) int { return 3*10 + len(r.Txn) + len(r.Payload) }

// headBytes bounds what a batch takes before its rows.
const headBytes = 1 + segment.MaxStreamName + 3*10

// cutFrames splits rows into runs that each fit a frame, and appends them to frames; a
// row never spans two. size bounds what they take in the log.
func cutFrames(frames [][]segment.Row, stream string, rows []segment.Row) (_ [][]segment.Row, size int64, err error) {
	begin, used := 0, headBytes
	for i := range rows {
		n := rowBytes(&rows[i])
		if headBytes+n > segment.MaxFrameBytes {
			return nil, 0, fmt.Errorf("%w: row %d of the append to %q has %d bytes, at most %d", ErrTooLarge, i, stream,
				len(rows[i].Payload)+len(rows[i].Txn), segment.MaxFrameBytes-headBytes-3*10)
		}
		if used+n > segment.MaxFrameBytes {
			frames = append(frames, rows[begin:i])
			size += int64(used + segment.FrameHeaderBytes)
			begin, used = i, headBytes
		}
		used += n
	}
	return append(frames, rows[begin:]), size + int64(used+segment.FrameHeaderBytes), nil
}
