package relay

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/objstore"
)

const testWindow = 100 * time.Millisecond

type bucketFault int

const (
	bucketWorks bucketFault = iota
	bucketFails
	bucketHangs
	bucketIsSlow
	bucketCorrupts
	bucketTruncates
	bucketFaults
)

// zones are three writers and their bucket, in virtual time.
type zones struct {
	t       *testing.T
	writers [3]*Links
	// These take the number of a request.
	onPut, onGet func(int64) bucketFault

	putTime, getTime time.Duration

	objects    sync.Map
	puts, gets atomic.Int64
	clients    sync.WaitGroup
	cut        atomic.Int64 // connections that delivered only a prefix
}

func always(f bucketFault) func(int64) bucketFault { return func(int64) bucketFault { return f } }

func inZones(t *testing.T, run func(*testing.T, *zones)) {
	synctest.Test(t, func(t *testing.T) {
		z := &zones{t: t, onPut: always(bucketWorks), onGet: always(bucketWorks), putTime: 75 * time.Millisecond, getTime: 37 * time.Millisecond}
		for i := range z.writers {
			z.restart(i, 256<<20)
		}
		run(t, z)
		time.Sleep(time.Minute)
		linksHoldNoMemory(t, z.writers[:]...)
	})
}

func (z *zones) restart(i int, poolBytes int64) {
	z.writers[i] = NewLinks(LinkOptions{Zone: "abc"[i : i+1], Memory: memlimit.NewPool(poolBytes), Window: testWindow, Bucket: z})
}

func (f bucketFault) apply(ctx context.Context, latency time.Duration) error {
	if f == bucketFails {
		return objstore.ErrUnavailable
	}
	return wakeup.Sleep(ctx, latency+map[bucketFault]time.Duration{bucketHangs: time.Hour, bucketIsSlow: 700 * time.Millisecond}[f])
}

func (z *zones) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, _ objstore.PutOptions) (objstore.Info, error) {
	data := make([]byte, size)
	if _, err := io.ReadFull(body, data); err != nil || bytes.Contains(data, []byte(testClientID)) || size < putPrice+getPrice {
		z.t.Errorf("an object of %d bytes is too small, incomplete or not encrypted: %v", size, err)
	}
	z.objects.Store(key, data)
	return objstore.Info{}, z.onPut(z.puts.Add(1)).apply(ctx, z.putTime)
}

func (z *zones) Get(ctx context.Context, key string, r objstore.Range, _ string) (io.ReadCloser, objstore.Info, error) {
	object, _ := z.objects.Load(key)
	data, fault := object.([]byte)[r.Offset:][:r.Length], z.onGet(z.gets.Add(1))
	switch fault {
	case bucketCorrupts:
		data = bytes.Clone(data)
		data[len(data)/2]++
	case bucketTruncates:
		data = data[:len(data)/2]
	}
	return io.NopCloser(bytes.NewReader(data)), objstore.Info{}, fault.apply(ctx, z.getTime)
}

func (z *zones) bytesBy(route Route) (n int64) {
	for _, ls := range z.writers {
		traffic := ls.Stats().Bytes[route]
		n += traffic.Requests + traffic.Responses
	}
	return n
}

func (z *zones) want(puts, gets, cut int64) {
	z.t.Helper()
	z.clients.Wait()
	if got, want := [3]int64{z.puts.Load(), z.gets.Load(), z.cut.Load()}, [3]int64{puts, gets, cut}; got != want {
		z.t.Errorf("PUTs, GETs and cut connections are %v, want %v", got, want)
	}
}

const testClientID = "test-client"

var testPayload = sync.OnceValue(func() []byte { return linkFrame(0, maxMessageBytes+1<<16) })

// testMessage passes for a Produce request or a Fetch response.
func testMessage(number, size int) net.Buffers {
	head := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, uint32(len(testClientID)+10+size)), uint64(number))
	return net.Buffers{append(append(head, 0, byte(len(testClientID))), testClientID...), testPayload()[number:][:size]}
}

// flow is one direction of a connection. Its sender closes after the last message, as with acks=0.
type flow struct {
	from, to     int
	fetch        bool
	anonymous    bool
	sizes        []int
	every, stall time.Duration
}

func (z *zones) start(f flow) *linkedClient {
	entry, owner := z.writers[f.from], z.writers[f.to]
	if f.fetch {
		entry, owner = owner, entry
	}
	c := linkClient(z.t, entry, owner)
	if !f.anonymous {
		c.owner.Authenticated()
	}
	out, in := net.Conn(c.client), net.Conn(c.owner)
	if f.fetch {
		out, in = in, out
	}
	z.clients.Go(func() {
		pace := time.Tick(max(f.every, time.Millisecond))
		for i, size := range f.sizes {
			<-pace
			if m := testMessage(i, size); f.fetch {
				_ = c.owner.WriteResponse(m, true)
			} else {
				_, _ = m.WriteTo(out)
			}
		}
		if f.fetch {
			time.Sleep(time.Second) // for the last receipt
		}
		_ = closeWrite(out)
	})
	z.clients.Go(func() {
		time.Sleep(f.stall)
		z.receive(in, f)
		time.Sleep(time.Second)
		_, _ = c.owner.Close(), c.client.Close()
		<-c.carried
	})
	return c
}

func (z *zones) receive(in io.Reader, f flow) {
	buffer := make([]byte, 40_000)
	for i, size := range f.sizes {
		for _, want := range testMessage(i, size) {
			for len(want) > 0 {
				n, err := in.Read(buffer[:min(len(want), len(buffer))])
				if !bytes.HasPrefix(want, buffer[:n]) {
					z.t.Errorf("message %d differs from what was sent", i)
					return
				}
				if want = want[n:]; err != nil {
					z.cut.Add(1)
					return
				}
			}
		}
		for _, ls := range z.writers {
			if used := ls.memory.used.Load(); used > ls.opts.Memory.Size/4 {
				z.t.Errorf("the links use %d of %d bytes", used, ls.opts.Memory.Size)
			}
		}
	}
	if extra, _ := io.Copy(io.Discard, in); extra > 0 {
		z.t.Errorf("%d bytes follow the last message", extra)
	}
}

// makeBusy lets a writer's next messages wait for a window.
func (z *zones) makeBusy(i int) { z.writers[i].uploader.offer(8 * recentWindows * breakEven) }
