package broker

import (
	"context"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/streams/erasure"
)

// errNoReceipts refuses what needs a receipt while a process of release 0.6.0 could still run.
var errNoReceipts = fmt.Errorf("%w: erasures and receipts need format level 0.7.0; upgrade every process, and then run strandline upgrade", ErrInvalid)

// NewReceipt returns the receipt to pass to erasure.PrepareReceipt. Call it after checking the caller's rights.
func (s *Session) NewReceipt(kind erasure.Kind, reference string, selection uint64) erasure.Receipt {
	random := fmt.Sprintf("%08x", uint32(xxhash.Sum64String(s.opts.NewID())))
	return erasure.Receipt{ID: random, Kind: kind, Reference: reference, Selection: selection, RequestedBy: s.requester()}
}

// checkReceiptLevel returns errNoReceipts below the format level of erasures and receipts.
func (s *Session) checkReceiptLevel(ctx context.Context) error {
	level, err := formatlevel.Read(ctx, s.catalog)
	if err != nil {
		return err
	}
	if level < formatlevel.Release07 {
		return errNoReceipts
	}
	return nil
}
