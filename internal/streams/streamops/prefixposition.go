package streamops

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// ShardPosition is how far a reader of many streams has got in one chain.
type ShardPosition struct {
	// Next is the first seq that was neither delivered nor passed.
	Next segment.Seq `json:"next"`
	// Term is set if the rows from Uploaded on were not uploaded yet. A takeover can lose those and
	// reuse their seqs, so the position must then move back. Without Term, Uploaded equals Next.
	Term     segment.Term `json:"term,omitempty"`
	Uploaded segment.Seq  `json:"uploaded"`
}

// PublishedPosition returns the position at a seq before which all rows are uploaded.
func PublishedPosition(next segment.Seq) ShardPosition {
	return ShardPosition{Next: next, Uploaded: next}
}

// In returns the position at another seq in the history of a term. Term 0 is the uploaded history.
func (p ShardPosition) In(term segment.Term, next segment.Seq) ShardPosition {
	if term == 0 || next <= p.Uploaded {
		return PublishedPosition(next)
	}
	return ShardPosition{Next: next, Term: term, Uploaded: p.Uploaded}
}

// Token returns the token of the last row before the position, or nil if no takeover can lose that row.
func (p ShardPosition) Token(epoch segment.Epoch) *segment.Token {
	if p.Term == 0 {
		return nil
	}
	return &segment.Token{Epoch: epoch, Term: p.Term, Seq: p.Next - 1}
}

// Resolve moves a position back if a takeover has lost its last rows. It also returns the chain's row.
// A caller that delivers rows passes a context from witness.Reading.
func (m *Manager) Resolve(ctx context.Context, chain segment.Chain, p ShardPosition) (ShardPosition, catalog.ChainRow, error) {
	row, err := m.cat.Chain(ctx, chain) // first, so that the terms cover every uploaded row
	if err != nil {
		return p, row, fmt.Errorf("read chain %s: %w", chain, err)
	}
	if p.Term == 0 {
		return p, row, nil
	}
	terms, err := m.cat.Terms(ctx, chain)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return p, row, fmt.Errorf("read the terms of chain %s: %w", chain, err)
	}
	err = catalog.CheckToken(terms, *p.Token(chain.Epoch))
	if forked, ok := errors.AsType[*catalog.ForkedError](err); ok {
		return PublishedPosition(max(p.Uploaded, forked.Forked)), row, nil
	}
	if err != nil { // a rebuilt catalog may not know the term
		return PublishedPosition(p.Uploaded), row, nil //nolint:nilerr // the rows are delivered again
	}
	p.Uploaded = max(p.Uploaded, min(p.Next, row.NextSeq))
	return p.In(p.Term, p.Next), row, nil
}

// Receipt has positions in some chains of one epoch. A member acknowledges a batch with it, and a
// follower of a prefix resumes with one that has every chain.
type Receipt struct {
	Generation uint64 // of the cursor; 0 for a follower
	Epoch      segment.Epoch
	Shards     []ShardReceipt
}

// ShardReceipt is one chain of a Receipt.
type ShardReceipt struct {
	Shard segment.Shard
	Step  uint64 // the chain's ChainProgress.Step at the pull
	At    ShardPosition
}

// Chain returns a shard's chain in the receipt's epoch.
func (r *Receipt) Chain(shard segment.Shard) segment.Chain {
	return segment.Chain{Epoch: r.Epoch, Shard: shard}
}

// receiptFields is how many numbers a ShardReceipt takes.
const receiptFields = 5

// String returns base64url of a CRC and uvarints. The CRC keeps a damaged copy from skipping rows.
func (r *Receipt) String() string {
	b := make([]byte, crc32.Size)
	b = binary.AppendUvarint(binary.AppendUvarint(b, r.Generation), uint64(r.Epoch))
	for _, s := range r.Shards {
		for _, n := range [receiptFields]uint64{uint64(s.Shard), s.Step, uint64(s.At.Next), uint64(s.At.Term), uint64(s.At.Uploaded)} {
			b = binary.AppendUvarint(b, n)
		}
	}
	binary.LittleEndian.PutUint32(b, crc32.ChecksumIEEE(b[crc32.Size:]))
	return base64.RawURLEncoding.EncodeToString(b)
}

// ParseReceipt reports false for a text that String did not return.
func ParseReceipt(text string) (_ *Receipt, ok bool) {
	numbers := receiptNumbers(text)
	if len(numbers) < 2+receiptFields || (len(numbers)-2)%receiptFields != 0 || numbers[1] > math.MaxUint32 {
		return nil, false
	}
	r := &Receipt{Generation: numbers[0], Epoch: segment.Epoch(numbers[1])}
	for n := numbers[2:]; len(n) > 0; n = n[receiptFields:] {
		at := ShardPosition{Next: segment.Seq(n[2]), Term: segment.Term(n[3]), Uploaded: segment.Seq(n[4])}
		if n[0] >= catalog.MaxShards || at.Uploaded == 0 || at != at.In(at.Term, at.Next) {
			return nil, false
		}
		r.Shards = append(r.Shards, ShardReceipt{Shard: segment.Shard(n[0]), Step: n[1], At: at})
	}
	return r, r.String() == text
}

// receiptNumbers returns nil if the text is malformed. It does not check the CRC.
func receiptNumbers(text string) (numbers []uint64) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return nil
	}
	for b = b[min(crc32.Size, len(b)):]; len(b) > 0; {
		n, size := binary.Uvarint(b)
		if size <= 0 {
			return nil
		}
		numbers, b = append(numbers, n), b[size:]
	}
	return numbers
}
