package relay

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Two writers relay to each other, with memory for no, one or two chunks.
func TestLinksDeliverAPrefixUnderFaults(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			pool := int64(seed%3) * 12 * chunkBytes
			writers := []*Links{linksIn("a", pool), linksIn("b", pool)}
			var clients sync.WaitGroup
			for i := range uint64(8) {
				clients.Go(func() {
					if !linkEchoes(t, rand.New(rand.NewPCG(seed, i)), writers[i%2], writers[1-i%2]) {
						t.Errorf("seed %d: client %d lost or changed bytes", seed, i)
					}
				})
			}
			clients.Wait()
			linksHoldNoMemory(t, writers...)
		})
	}
}

// linkEchoes reports whether each side received a prefix, and everything unless there was a fault.
func linkEchoes(t *testing.T, random *rand.Rand, entry, owner *Links) bool {
	c := linkClient(t, entry, owner)
	var sent []byte
	for range 12 {
		sent = append(sent, linkFrame(random.Int(), random.IntN(1<<random.IntN(20)))...)
	}
	faults := []func(){c.stop, c.abort, func() { _ = c.client.Close() }, func() { _ = c.owner.Close() }}
	faulty := random.IntN(2) == 0
	if faulty {
		defer time.AfterFunc(time.Duration(random.IntN(10))*time.Millisecond, faults[random.IntN(len(faults))]).Stop()
	}
	var served bytes.Buffer
	var sides sync.WaitGroup
	sides.Go(func() {
		_, _ = io.Copy(c.owner, io.TeeReader(c.owner, &served))
		_ = c.owner.Close()
	})
	sides.Go(func() {
		for rest := bytes.NewBuffer(sent); rest.Len() > 0; time.Sleep(time.Millisecond) {
			_, _ = c.client.Write(rest.Next(1 + random.IntN(1<<random.IntN(20))))
			if used := entry.Stats().MemoryBytes; used > entry.opts.Memory.Size/4 {
				t.Errorf("the links use %d of %d bytes", used, entry.opts.Memory.Size)
			}
		}
		_ = c.client.CloseWrite()
	})
	echoed, _ := io.ReadAll(c.client)
	sides.Wait()
	complete := <-c.carried == nil && len(echoed) == len(sent)
	return bytes.HasPrefix(sent, served.Bytes()) && bytes.HasPrefix(served.Bytes(), echoed) && (faulty || complete)
}

func TestLinksDeliverResponsesAfterStopping(t *testing.T) {
	t.Parallel()
	for zone, route := range map[string]Route{"a": RouteSameZone, "": RouteSameZone, "b": RouteCrossZone} {
		synctest.Test(t, func(t *testing.T) {
			entry, owner := linksIn("a", 8<<20), linksIn(zone, 8<<20)
			c, request, response := linkClient(t, entry, owner), linkFrame(1, 96), linkFrame(2, 999_996)
			go func() { _, _ = c.client.Write(request); _, _ = c.client.Write(request) }()
			synctest.Wait()
			c.stop()
			if got, err := io.ReadAll(c.owner); err != nil || !bytes.Equal(got, request) {
				t.Fatalf("the owner read %d bytes: %v", len(got), err)
			}
			go func() { _, _ = c.owner.Write(response); _ = c.owner.Close() }()
			if got, err := io.ReadAll(c.client); err != nil || !bytes.Equal(got, response) || <-c.carried != nil {
				t.Fatalf("the client read %d bytes: %v", len(got), err)
			}
			var want, none [routeCount]Traffic
			if want[route] = (Traffic{100, 1_000_000}); entry.Stats().Bytes != want || owner.Stats().Bytes != none {
				t.Fatalf("zone %q: the entry counts %v, and the owner %v", zone, entry.Stats().Bytes, owner.Stats().Bytes)
			}
		})
	}
}

func TestLinksTakeMemoryBackFromStalledClients(t *testing.T) {
	t.Parallel()
	frame := linkFrame(1, 1<<20)
	for _, stall := range []func(*linkedClient){
		func(c *linkedClient) { _, _ = c.client.Write(frame[:idleBytes]) },
		func(c *linkedClient) { _, _ = c.owner.Write(frame) },
	} {
		synctest.Test(t, func(t *testing.T) {
			entry := linksIn("a", 8<<20)
			go stall(linkClient(t, entry, entry))
			synctest.Wait()
			if used := entry.Stats().MemoryBytes; used != chunkBytes {
				t.Fatalf("a large message holds %d bytes", used)
			}
			time.Sleep(time.Minute)
			linksHoldNoMemory(t, entry)
		})
	}
}

func TestLinksWaitForASlowOwner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		entry := linksIn("a", 8<<20)
		c, frame := linkClient(t, entry, entry), linkFrame(1, 1<<20)
		go func() { _, _ = c.client.Write(frame); _ = c.client.CloseWrite() }()
		time.Sleep(time.Minute)
		if got, err := io.ReadAll(c.owner); err != nil || !bytes.Equal(got, frame) {
			t.Fatalf("the owner read %d bytes: %v", len(got), err)
		}
		linksHoldNoMemory(t, entry)
	})
}

// The owner gets every whole frame before the first negative size, and nothing from there on.
func FuzzLinkFrames(f *testing.F) {
	private := []byte{0xff, 0xff, 0xff, 0xff, 1}
	f.Add(slices.Concat(linkFrame(1, 9), linkFrame(2, 0), private), uint16(99))
	f.Add(slices.Concat(linkFrame(1, 2*idleBytes), private), uint16(idleBytes))
	f.Add(private, uint16(0))
	f.Add(slices.Concat(linkFrame(1, 9), linkFrame(2, 2*idleBytes)[:idleBytes/2]), uint16(idleBytes))
	f.Fuzz(func(t *testing.T, sent []byte, step uint16) {
		whole, allowed := 0, 0
		for allowed+sizeBytes <= len(sent) && sent[allowed] < 0x80 {
			if allowed += sizeBytes + sizeOf(sent[allowed:]); allowed <= len(sent) {
				whole = allowed
			}
		}
		synctest.Test(t, func(t *testing.T) {
			entry := linksIn("a", 8<<20)
			c := linkClient(t, entry, entry)
			go func() {
				for part := range slices.Chunk(sent, int(step)+1) {
					_, _ = c.client.Write(part)
				}
				_ = c.client.CloseWrite()
			}()
			if got, _ := io.ReadAll(c.owner); !bytes.HasPrefix(sent, got) || len(got) < whole || len(got) > allowed {
				t.Fatalf("the owner read %d bytes, want a prefix of %d to %d", len(got), whole, allowed)
			}
			linksHoldNoMemory(t, entry)
		})
	})
}
