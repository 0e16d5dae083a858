//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"
	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/strandline/strandline/segment"
)

const (
	// floorRequestBytes and floorSegmentBytes are the defaults of append and of a writer.
	floorRequestBytes = 1 << 20
	floorSegmentBytes = 64 << 20
	// floorChunkBytes of these lines compress to about the size of a chunk.
	floorChunkBytes = 3 << 20
	// leastObjectMB of rows give a stream objects of its own, which floorDownload needs.
	leastObjectMB = 4
)

// floors compares the least work that a read and an append need with the files.
func (f *filesBench) floors(ctx context.Context, put *cost) error {
	if f.inputMB/float64(f.streams) < leastObjectMB {
		return nil
	}
	read, err := f.besideDownloads(ctx, func() (*cost, error) { return f.floorCat(ctx) })
	if err != nil {
		return err
	}
	f.row("floor of cat, compared with files", read.ratio(), "x", target{}, read.ours)
	// A read of no rows only starts the process, connects to the catalog and checks the bucket's identity.
	start, err := f.read(ctx, 0, "cat", "--prefix", "absent/")
	if err != nil {
		return err
	}
	f.row("  after the start of a command", read.baseline.wall/(start.wall+read.ours.wall), "x", target{}, start)
	if f.streams > 1 {
		return nil
	}
	write, err := f.floorAppend(ctx)
	if err != nil {
		return err
	}
	f.row("floor of append, compared with files", put.wall/write.wall, "x", target{}, write)
	return nil
}

// floorCat is floorDownload into a pipe, whose lines are counted as those of a command are.
func (f *filesBench) floorCat(ctx context.Context) (*cost, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	if runtime.GOOS == "linux" {
		const setPipeSize = 1031                         // F_SETPIPE_SZ, which package unix defines only there
		_, _ = unix.FcntlInt(w.Fd(), setPipeSize, 1<<20) // as cat does, which also ignores a refusal
	}
	var counting errgroup.Group
	counting.Go(func() error {
		_, err := io.Copy(&outputCount{}, r)
		return err
	})
	c, err := f.floorDownload(ctx, w)
	return c, errors.Join(err, w.Close(), counting.Wait(), r.Close())
}

// floorAppend sends the input from memory, one request at a time, to a floorWriter.
func (f *filesBench) floorAppend(ctx context.Context) (_ *cost, err error) {
	input, err := os.ReadFile(f.input)
	if err != nil {
		return nil, err
	}
	log, err := os.CreateTemp(f.disks, "floor")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	w := &floorWriter{log: log, put: func(key string, object []byte) error {
		_, err := f.bare.Core.PutObject(ctx, f.bucket, key, bytes.NewReader(object), int64(len(object)), "", "",
			minio.PutObjectOptions{DisableContentSha256: true})
		return err
	}}
	w.digest.Reset()
	server := httptest.NewServer(w)
	defer server.Close()
	return f.measure(nil, func() (err error) {
		for len(input) > 0 && err == nil {
			n := bytes.LastIndexByte(input[:min(len(input), floorRequestBytes)], '\n') + 1
			_, err = f.request(ctx, http.MethodPost, server.URL, input[:n])
			input = input[n:]
		}
		return errors.Join(err, w.flush())
	})
}

// floorWriter does only what the formats require for one stream. It frames each request's lines,
// computes the checksums, and syncs. Meanwhile it reads each full segment back once, and verifies,
// compresses and uploads it. It has no routing, retries, index or catalog.
type floorWriter struct {
	log     *os.File
	put     func(key string, object []byte) error
	uploads errgroup.Group

	mu     sync.Mutex // all below
	body   bytes.Buffer
	batch  segment.Batch
	frame  []byte
	digest xxhash.Digest
	end    int64
	chunks []int64 // where each chunk of the open segment begins
}

func (w *floorWriter) ServeHTTP(response http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.append(r.Body); err != nil {
		http.Error(response, err.Error(), http.StatusInternalServerError)
	}
}

func (w *floorWriter) append(body io.Reader) error {
	w.body.Reset()
	if _, err := w.body.ReadFrom(body); err != nil {
		return err
	}
	b := &w.batch
	b.Stream, b.First, b.Rows = streamName(0), max(b.Last()+1, 1), b.Rows[:0]
	for line := range bytes.Lines(w.body.Bytes()) {
		b.Rows = append(b.Rows, segment.Row{Payload: line[:len(line)-1]})
	}
	_ = segment.SumRows(b.Stream, b.Rows) // identifies a retry
	frame, mark := segment.BeginFrame(w.frame[:0])
	frame, err := segment.AppendBatch(frame, b)
	if err != nil {
		return err
	}
	if w.frame, err = segment.EndFrame(frame, mark, segment.UUID{}, w.end, segment.KindBatch, 0); err != nil {
		return err
	}
	_, _ = w.digest.Write(w.frame) // it never fails
	if len(w.chunks) == 0 || w.end-w.chunks[len(w.chunks)-1] >= floorChunkBytes {
		w.chunks = append(w.chunks, w.end)
	}
	n, err := w.log.Write(w.frame)
	w.end += int64(n)
	if err := errors.Join(err, w.log.Sync()); err != nil {
		return err
	}
	if w.end-w.chunks[0] >= floorSegmentBytes {
		w.seal()
	}
	return nil
}

func (w *floorWriter) seal() {
	bounds := slices.Concat(w.chunks, []int64{w.end})
	w.chunks = nil
	w.uploads.Go(func() error { return w.upload(bounds) })
}

func (w *floorWriter) flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seal()
	return w.uploads.Wait()
}

// upload stores the chunks between consecutive offsets as one object.
func (w *floorWriter) upload(bounds []int64) error {
	var object, raw, scratch []byte
	for i, from := range bounds[:len(bounds)-1] {
		n := int(bounds[i+1] - from)
		raw = slices.Grow(raw[:0], n)[:n]
		if _, err := w.log.ReadAt(raw, from); err != nil {
			return err
		}
		_ = xxhash.Sum64(raw) // the segment's digest
		if _, err := segment.TallyFrames(raw); err != nil {
			return err
		}
		stored, err := segment.EncodeChunk(&scratch, &segment.Chunk{}, raw)
		if err != nil {
			return err
		}
		object = append(object, stored...)
	}
	return w.put(fmt.Sprint("floor/", bounds[0]), object)
}
