package objcopy

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

func newStore(t *testing.T, body []byte) *objstore.Store {
	t.Helper()
	store, err := objstore.New(memstore.New(memstore.Options{}), objstore.Config{})
	if err == nil && body != nil {
		_, err = store.PutOnce(t.Context(), "k", body, map[string]string{"name": "value"})
	}
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// eachSize runs a test with an empty, a small and a multipart object.
func eachSize(t *testing.T, test func(*testing.T, Job, []byte)) {
	for _, size := range []int{0, 100, wholeLimit + 1} {
		if size > wholeLimit && testing.Short() {
			continue
		}
		body := bytes.Repeat([]byte("1234567"), size/7+1)[:size]
		job := Job{From: newStore(t, body), To: newStore(t, nil), Source: objstore.Info{Key: "k", Size: int64(size)}}
		t.Run(fmt.Sprint(size), func(t *testing.T) { test(t, job, body) })
	}
}

func TestCopyKeepsBytesAndMetadata(t *testing.T) {
	eachSize(t, func(t *testing.T, job Job, body []byte) {
		for _, existed := range []bool{false, true} {
			result, err := New(Options{ReadBack: true}).Copy(t.Context(), job)
			if err != nil || result.Existed != existed || result.CRC32C != crc32.Checksum(body, castagnoli) {
				t.Fatalf("got %+v, %v", result, err)
			}
		}
		got, info, err := job.To.ReadAll(t.Context(), "k", job.Source.Size)
		if err != nil || !bytes.Equal(got, body) || info.Meta["name"] != "value" {
			t.Errorf("the copy differs: %+v, %v", info, err)
		}
	})
}

func TestFailedCopyLeavesNothing(t *testing.T) {
	eachSize(t, func(t *testing.T, valid Job, body []byte) {
		for i, c := range []struct {
			want   error
			change func(*Job)
		}{
			{ErrGone, func(j *Job) { j.Source.Key = "missing" }},
			{ErrChanged, func(j *Job) { j.Source.ETag = "other" }},
			{ErrChanged, func(j *Job) { j.Source.Size++ }},
			{ErrChanged, func(j *Job) { j.Source.Size-- }},
			{ErrDiffers, func(j *Job) { j.To = newStore(t, make([]byte, max(len(body), 1))) }},
			{io.EOF, func(j *Job) { j.Accept = func(Result) error { return io.EOF } }},
		} {
			job := valid
			c.change(&job)
			if err := New(Options{}).All(t.Context(), slices.Values([]Job{job}), nil); !errors.Is(err, c.want) {
				t.Errorf("case %d: got %v, want %v", i, err, c.want)
			}
		}
		for o := range valid.To.List(t.Context(), "", "") {
			t.Errorf("%s was created", o.Key)
		}
		if uploads, err := valid.To.ListUploads(t.Context(), ""); err != nil || len(uploads) > 0 {
			t.Errorf("uploads remain: %v, %v", uploads, err)
		}
	})
}

func TestPiecesAreOfOneVersion(t *testing.T) {
	body := make([]byte, pieceSize+1)
	store := newStore(t, body)
	err := New(Options{Concurrency: 1}).readPieces(t.Context(), store, objstore.Info{Key: "k", Size: pieceSize + 1}, func(o objstore.Info, _ []byte) error {
		body[0]++
		_, err := store.PutIfMatch(t.Context(), "k", body, o.ETag)
		return err
	})
	if !errors.Is(err, ErrChanged) {
		t.Errorf("got %v", err)
	}
}

func TestCopiesWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(Options{})
		c.memory.TryAcquire(memoryBudget - 3*(requestMemory+1))
		var inFlight atomic.Int64
		proceed, done := make(chan struct{}), make(chan error)
		job := Job{From: newStore(t, []byte("x")), To: newStore(t, nil), Source: objstore.Info{Key: "k", Size: 1}, Accept: func(Result) error {
			inFlight.Add(1)
			<-proceed
			return nil
		}}
		go func() { done <- c.All(t.Context(), slices.Values(slices.Repeat([]Job{job}, 10)), nil) }()
		synctest.Wait()
		n := inFlight.Load()
		close(proceed)
		if err := <-done; err != nil || n != 3 {
			t.Errorf("%d copies ran at once, want 3: %v", n, err)
		}
	})
}

func TestMeterEstimatesTheTimeLeft(t *testing.T) {
	var now time.Time
	var left []time.Duration
	m := NewMeter(func() time.Time { return now }, func(p Progress) { left = append(left, p.Left()) })
	m.Start(4, 400)
	now = now.Add(time.Minute)
	m.Advance(1, 100)
	m.Advance(1, 100)
	if !slices.Equal(left, []time.Duration{3 * time.Minute}) {
		t.Errorf("got %v", left)
	}
}
