package topics

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// A consumer processes one response before it asks for the next. So while it catches up on
// uncompressed records from the disk, the leader encodes its next ones in that time.

// preparedBytes is the size of a prepared batch: the default limit of clients for one partition.
const preparedBytes = 1 << 20

// minLentBytes bounds the unused memory of a lent buffer. Smaller batches are copied.
const minLentBytes = preparedBytes * 2 / 5

var preparedBuffers sync.Pool // of *[preparedBytes]byte

// Borrower sends prepared batches from the leader's buffers, so that a consumer waits for neither a
// copy nor a checksum.
type Borrower struct {
	// PutHeader fills in the first 61 bytes of a batch. It is called from any goroutine, also after the response.
	PutHeader func(batch []byte, of *records.Packed)
	// Take gets complete batches with a partition's first count records.
	Take func(partition int, batches []byte, count int)

	buffers []*[preparedBytes]byte
	next    []*preparedBatch
}

// Release invalidates the batches that Take got. It also starts encoding the next ones, which would
// have competed with sending the response.
func (b *Borrower) Release() {
	for _, buffer := range b.buffers {
		preparedBuffers.Put(buffer)
	}
	startEncoding(b.next)
	b.buffers, b.next = nil, nil
}

// preparedBatch is the records after those that a fetch has returned.
type preparedBatch struct {
	from    segment.Seq
	mark    forgetMark
	stored  time.Time
	encode  func() // runs once, and sets the fields below
	part    fetchPart
	batches []records.Packed // consecutive in buffer, each after the space for its header
	encoded []byte           // the batches with their headers, or nil if they cannot be lent
	buffer  *[preparedBytes]byte
	mixed   bool // some records have a codec, a log append time or a distant timestamp

	transactions []txn.Number // of the records
}

// prepareNext follows a fetch's last round.
func (f *fetch) prepareNext() {
	var started []*preparedBatch
	for _, p := range f.parts {
		if !p.More || p.hidden > 0 || p.onDisk.Seq == 0 || p.bytes < minFrameStop || p.left.offset != p.offset {
			continue
		}
		b := newPrepared(f.running, p)
		if b.mark = f.forgetMark(); f.prefetches.putPrepared(p.prefetchKey(), b) {
			started = append(started, b)
		}
	}
	if borrower := f.req.Borrower; borrower != nil {
		borrower.next = append(borrower.next, started...)
		return
	}
	startEncoding(started)
}

func startEncoding(batches []*preparedBatch) {
	if len(batches) == 0 {
		return
	}
	go func() {
		for _, b := range batches {
			b.encode()
		}
	}()
}

func newPrepared(ctx context.Context, after *fetchPart) *preparedBatch {
	b, last := &preparedBatch{from: after.left.pos.Seq}, after.onDisk
	b.part = fetchPart{req: &FetchRequest{Emit: b.add}, fetchEntry: &fetchEntry{open: after.open, left: after.left}}
	b.part.offset, b.part.End, b.part.limit = after.offset, after.readable(), min(after.maxBytes, after.req.MaxBytes, preparedBytes)
	var putHeader func([]byte, *records.Packed)
	if after.req.Borrower != nil {
		putHeader = after.req.Borrower.PutHeader
	}
	b.encode = sync.OnceFunc(func() {
		if b.buffer, _ = preparedBuffers.Get().(*[preparedBytes]byte); b.buffer == nil {
			b.buffer = new([preparedBytes]byte)
		}
		b.part.readFrames(ctx, b.from, last)
		if putHeader != nil && !b.mixed {
			b.putHeaders(putHeader)
		}
	})
	return b
}

// putHeaders sets encoded, while the records are still in the processor's cache.
func (b *preparedBatch) putHeaders(put func([]byte, *records.Packed)) {
	end := 0
	for i := range b.batches {
		batch, start := &b.batches[i], end
		end += batchAllowance + len(batch.Data)
		inBuffer := end <= preparedBytes && &batch.Data[0] == &b.buffer[start+batchAllowance]
		if !inBuffer { // it outgrew the buffer and was moved
			return
		}
		put(b.buffer[start:end], batch)
	}
	b.encoded = b.buffer[:end:end]
}

// batchFor returns the batch that takes the next record.
func (b *preparedBatch) batchFor(r *topic.Record) *records.Packed {
	free := b.buffer[:0]
	if len(b.batches) > 0 {
		last := &b.batches[len(b.batches)-1]
		if last.Count < records.MaxMerged && r.Offset-last.Offset < math.MaxInt32 {
			return last
		}
		free = last.Data[len(last.Data):]
	}
	free = slices.Grow(free, batchAllowance)[batchAllowance:batchAllowance]
	b.batches = append(b.batches, records.Packed{Data: free, Offset: r.Offset, BaseTime: records.Millis(r.Time), MaxTime: r.Time})
	return &b.batches[len(b.batches)-1]
}

func (b *preparedBatch) add(_ int, r *topic.Record) {
	out, at := b.batchFor(r), records.Millis(r.Time)
	out.Data = records.AppendWire(out.Data, (*records.Record)(r), at-out.BaseTime, r.Offset-out.Offset)
	out.Cleaned = int(r.Offset-out.Offset) - out.Count // the holes of an imported partition
	out.Count, out.Size, out.MaxTime = out.Count+1, len(out.Data), max(out.MaxTime, r.Time)
	b.mixed = b.mixed || r.Packed != nil || r.Codec != records.Uncompressed || r.AppendTime || r.Distant != 0
	if n, all := txn.Number(r.Transaction), b.transactions; n != 0 && (len(all) == 0 || all[len(all)-1] != n) {
		b.transactions = append(all, n)
	}
}

// readDisk is readFrames, unless the records are prepared. The rows from a seq on must be live.
func (f *fetch) readDisk(ctx context.Context, p *fetchPart, from segment.Seq, last segment.Pos) (found bool) {
	if b := f.prefetches.preparedAt(p.prefetchKey()); b != nil && b.from >= from && p.Count == 0 {
		if p.More = !p.exempt && p.limit < b.part.limit && p.limit < p.maxBytes; p.More {
			return true // the next response has space for it
		}
		if f.prefetches.takePrepared(p.prefetchKey(), b) && !f.outdated(p, b.mark) && p.addPrepared(b) {
			p.onDisk = last
			return true
		}
	}
	if found = p.readFrames(ctx, from, last); found && p.batch == (batchKind{}) {
		p.onDisk = last
	}
	return found
}

func (p *fetchPart) addPrepared(b *preparedBatch) bool {
	b.encode()
	if !p.admitsPrepared(b) {
		preparedBuffers.Put(b.buffer)
		return false
	}
	if p.req.Borrower != nil && len(b.encoded) >= minLentBytes {
		p.lendPrepared(b)
	} else {
		p.emitPrepared(b)
	}
	p.left, p.More = b.part.left, p.offset < p.End
	return true
}

func (p *fetchPart) admitsPrepared(b *preparedBatch) bool {
	if b.mixed || len(b.batches) == 0 || b.part.bytes > p.limit || b.part.offset > p.readable() {
		return false
	}
	rec := wholeBatch(&b.batches[0])
	uncommitted := func(n txn.Number) bool { return p.outcomes == nil || p.outcomes.Of(n) != txn.Committed }
	if p.req.Committed && slices.ContainsFunc(b.transactions, uncommitted) {
		return false
	}
	return p.admits(&rec)
}

func (p *fetchPart) emitPrepared(b *preparedBatch) {
	for i := range b.batches {
		p.add(wholeBatch(&b.batches[i]), p.sizeOfBatch(&b.batches[i]))
	}
	preparedBuffers.Put(b.buffer)
}

func (p *fetchPart) lendPrepared(b *preparedBatch) {
	for i := range b.batches {
		rec := wholeBatch(&b.batches[i])
		p.advance(&rec, p.sizeOfBatch(rec.Packed))
	}
	p.resume = 0
	borrower := p.req.Borrower
	borrower.buffers = append(borrower.buffers, b.buffer)
	borrower.Take(p.index, b.encoded, b.part.Count)
}

func (ps *prefetches) preparedAt(key prefetchKey) *preparedBatch {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.prepared[key]
}

// putPrepared reports whether the offset had no batch, and there was memory for one.
func (ps *prefetches) putPrepared(key prefetchKey, b *preparedBatch) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.prepared[key] != nil || ps.free()-preparedBytes < ps.limit/2 {
		return false
	}
	b.stored, ps.prepared[key] = time.Now(), b
	return true
}

// takePrepared reports whether no other fetch has taken b.
func (ps *prefetches) takePrepared(key prefetchKey, b *preparedBatch) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.prepared[key] != b {
		return false
	}
	delete(ps.prepared, key)
	return true
}
