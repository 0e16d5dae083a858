//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"
)

const (
	bareConnections = 8
	barePartBytes   = 16 << 20
)

func randomBytes(n int) []byte {
	b := make([]byte, n+8)
	for i := 0; i < n; i += 8 {
		binary.LittleEndian.PutUint64(b[i:], rand.Uint64())
	}
	return b[:n]
}

func (d *deployment) putBare(ctx context.Context, n int, body []byte) error {
	_, err := d.bare.Core.PutObject(ctx, d.bucket, fmt.Sprint("bare/", n), bytes.NewReader(body), int64(len(body)), "", "",
		minio.PutObjectOptions{DisableContentSha256: true})
	return err
}

// barePut prints and returns the median seconds of a small PUT.
func (d *deployment) barePut(ctx context.Context) (float64, error) {
	var seconds []float64
	for n := range 21 {
		c, err := d.measure(nil, func() error { return d.putBare(ctx, n, randomBytes(smallRow)) })
		if err != nil {
			return 0, err
		}
		seconds = append(seconds, c.wall)
	}
	d.row("one bare PUT, p50", median(seconds)*1000, "ms", target{}, nil)
	return median(seconds), nil
}

// measureConnections measures n items of work over the bare client's connections. Each
// connection calls start once, for a function with buffers of its own.
func (d *deployment) measureConnections(n int, start func() func(item int) error) (*cost, error) {
	return d.measure(nil, func() error {
		var next atomic.Int64
		var g errgroup.Group
		for range bareConnections {
			g.Go(func() (err error) {
				for do := start(); err == nil; {
					item := int(next.Add(1)) - 1
					if item >= n {
						break
					}
					err = do(item)
				}
				return err
			})
		}
		return g.Wait()
	})
}

// bareUpload uploads size bytes over parallel connections, without checksums.
func (d *deployment) bareUpload(ctx context.Context, size int) (*cost, error) {
	part := randomBytes(barePartBytes)
	return d.measureConnections((size+barePartBytes-1)/barePartBytes, func() func(int) error {
		return func(item int) error {
			at := item * barePartBytes
			return d.putBare(ctx, at, part[:min(barePartBytes, size-at)])
		}
	})
}

func (d *deployment) streamObjects(ctx context.Context) (objects []minio.ObjectInfo, _ error) {
	for o := range d.bare.Core.Client.ListObjects(ctx, d.bucket, minio.ListObjectsOptions{Prefix: "obj/", Recursive: true}) {
		if o.Err != nil {
			return nil, o.Err
		}
		objects = append(objects, o)
	}
	if len(objects) == 0 {
		return nil, errors.New("the bucket has no settled stream object")
	}
	return objects, nil
}

// bareDownload reads all stream objects over parallel connections.
func (d *deployment) bareDownload(ctx context.Context) (*cost, error) {
	objects, err := d.streamObjects(ctx)
	if err != nil {
		return nil, err
	}
	var spans []span
	for _, o := range objects {
		for at := int64(0); at < o.Size; at += barePartBytes {
			spans = append(spans, span{key: o.Key, from: at, to: min(at+barePartBytes, o.Size) - 1})
		}
	}
	return d.measure(nil, func() error {
		_, err := readBare(ctx, d.bare, spans, bareConnections)
		return err
	})
}
