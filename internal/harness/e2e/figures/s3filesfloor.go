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

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/strandline/strandline/segment"
)

const (
	// floorRequestBytes and floorSegmentBytes are the defaults of append and of a writer.
	floorRequestBytes = 1 << 20
	floorSegmentBytes = 64 << 20
	// leastObjectMB of rows give a stream objects of its own, which floorDownload needs.
	leastObjectMB = 4
)

// floors compares the least work that a read and an append need with the files.
func (f *filesBench) floors(ctx context.Context, put, get *cost) error {
	if f.inputMB/float64(f.streams) < leastObjectMB {
		return nil
	}
	read, err := medianCost(func() (*cost, error) { return f.floorCat(ctx) })
	if err != nil {
		return err
	}
	f.row("floor of cat, compared with files", get.wall/read.wall, "x", target{}, read)
	// A read of no rows only starts the process, connects to the catalog and checks the bucket's identity.
	start, err := medianCost(func() (*cost, error) { return f.read(ctx, 0, "cat", "--prefix", "absent/") })
	if err != nil {
		return err
	}
	f.row("  after the start of a command", get.wall/(start.wall+read.wall), "x", target{}, start)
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

// floorAppend sends the input from memory, one request at a time, to a handler that appends it to a
// file and syncs. Each full segment is compressed and uploaded meanwhile. Nothing looks at the rows.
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
	server := httptest.NewServer(syncingTo(log))
	defer server.Close()
	return f.measure(nil, func() error {
		var uploads errgroup.Group
		for n, rows := range slices.Collect(slices.Chunk(input, floorSegmentBytes)) {
			for body := range slices.Chunk(rows, floorRequestBytes) {
				if _, err := f.request(ctx, http.MethodPost, server.URL, body); err != nil {
					return errors.Join(err, uploads.Wait())
				}
			}
			uploads.Go(func() error { return f.compressAndPut(ctx, fmt.Sprint("floor/", n), rows) })
		}
		return uploads.Wait()
	})
}

// syncingTo serves one request at a time.
func syncingTo(log *os.File) http.HandlerFunc {
	var body bytes.Buffer
	return func(w http.ResponseWriter, r *http.Request) {
		_, readErr := body.ReadFrom(r.Body)
		_, writeErr := body.WriteTo(log)
		if err := errors.Join(readErr, writeErr, log.Sync()); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}
}

func (f *filesBench) compressAndPut(ctx context.Context, key string, rows []byte) error {
	var object, scratch []byte
	for raw := range slices.Chunk(rows, floorRangeBytes) {
		stored, err := segment.EncodeChunk(&scratch, &segment.Chunk{}, raw)
		if err != nil {
			return err
		}
		object = append(object, stored...)
	}
	_, err := f.bare.Core.PutObject(ctx, f.bucket, key, bytes.NewReader(object), int64(len(object)), "", "",
		minio.PutObjectOptions{DisableContentSha256: true})
	return err
}
