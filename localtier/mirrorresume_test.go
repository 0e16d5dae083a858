package localtier

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// onSlotUpload returns the same tier with a fault in every upload of a slot.
func (x *takeoverTier) onSlotUpload(fault func() faultstore.Fault) *takeoverTier {
	faulty := *x
	faulty.bucket = faultstore.Wrap(x.bucket, func(c faultstore.Call) faultstore.Fault {
		if c.Op == objstore.OpPut && strings.HasPrefix(c.Key, "seg/") {
			return fault()
		}
		return faultstore.Fault{}
	})
	return &faulty
}

// partlyMirroredDisk returns the disk of a dead owner, whose last segment has a mirrored row and a local one.
func (x *takeoverTier) partlyMirroredDisk() wal.FS {
	disk := powercut.New()
	w, err := x.open(x.t.Context(), disk, nil)
	noError(x.t, err)
	owner := &slowBucket{t: x.t, streams: []string{"s"}, writer: w}
	owner.enableMirror()
	owner.append("s", 1, AckMirrored)
	owner.append("s", 1, AckLocal)
	abandon(x.t, w)
	return disk
}

// restartWithoutUploads starts a writer several times. Its uploads fail until allow is called.
func (x *takeoverTier) restartWithoutUploads(disk wal.FS, starts int) (w *Writer, allow func()) {
	outage, allow := context.WithCancel(x.t.Context())
	faulty := x.onSlotUpload(func() faultstore.Fault {
		if outage.Err() != nil {
			return faultstore.Fault{}
		}
		return faultstore.Fault{Kind: faultstore.NotApplied, Err: objstore.ErrUnavailable}
	})
	for range starts {
		if w != nil {
			abandon(x.t, w)
		}
		var err error
		w, err = faulty.open(x.t.Context(), disk, nil)
		noError(x.t, err)
	}
	return w, allow
}

// stallAtUpload runs a takeover up to its first upload. finish lets that upload reach the bucket.
func (x *takeoverTier) stallAtUpload() (finish func()) {
	stalled, onStall := context.WithCancel(x.t.Context())
	defer onStall()
	resume, done := make(chan struct{}), make(chan error)
	faulty := x.onSlotUpload(func() faultstore.Fault {
		return faultstore.Fault{Before: func() { onStall(); <-resume }}
	})
	go func() {
		_, err := faulty.open(x.t.Context(), powercut.New(), nil)
		done <- err
	}()
	<-stalled.Done()
	return func() {
		close(resume)
		if err := <-done; !errors.Is(err, ErrHeld) {
			x.t.Errorf("the stalled takeover returned %v, want ErrHeld", err)
		}
	}
}

func appendLocally(ctx context.Context, w *Writer) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	_, err := w.Append(ctx, "s", []segment.Row{{Payload: []byte("new")}}, AckLocal)
	return err
}

func TestLocalAckWaitsForASegmentThatATakeoverMayShorten(t *testing.T) {
	t.Parallel()
	for _, starts := range []int{1, 3} {
		for winner, want := range map[string]error{"owner": nil, "takeover": ErrFenced} {
			t.Run(fmt.Sprintf("%s/%d starts", winner, starts), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					tier := newTakeoverTier(t)
					disk := tier.partlyMirroredDisk()
					finishTakeover := tier.stallAtUpload()
					w, allowUploads := tier.restartWithoutUploads(disk, starts)
					defer abandon(t, w)

					appended := make(chan error, 1)
					go func() { appended <- appendLocally(t.Context(), w) }()
					time.Sleep(time.Second)
					if winner == "takeover" {
						finishTakeover()
					} else {
						defer finishTakeover()
					}
					allowUploads()
					if err := <-appended; !errors.Is(err, want) {
						t.Errorf("the append returned %v, want %v", err, want)
					}
				})
			})
		}
	}
}

func TestLocalAckNeedsNoUploadAfterOrdinaryRestarts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tier := newTakeoverTier(t)
		w, _ := tier.restartWithoutUploads(tier.partlyMirroredDisk(), 4)
		defer abandon(t, w)
		noError(t, appendLocally(t.Context(), w))
	})
}
