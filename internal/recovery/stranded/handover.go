package stranded

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// maxCleanTerms bounds a chain's record. A forgotten term counts as one that may have stranded rows.
const maxCleanTerms = 32

func cleanKey(c segment.Chain) string { return statetable.Clean + c.String() }

// CleanTerms returns a chain's latest terms that are known to have ended with every row published.
// The next owner reused none of their positions.
func CleanTerms(ctx context.Context, state catalog.StateStore, c segment.Chain) (terms []segment.Term, _ error) {
	record, err := state.GetState(ctx, cleanKey(c))
	if errors.Is(err, catalog.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the handovers of chain %s: %w", c, err)
	}
	if err := json.Unmarshal(record.Value, &terms); err != nil {
		return nil, unreadable(record.Key, err)
	}
	return terms, nil
}

// RecordCleanTerm adds to CleanTerms. The owner must have stopped accepting rows. A late call can
// only make the record forget other terms, which is safe.
func RecordCleanTerm(ctx context.Context, state catalog.StateStore, c segment.Chain, term segment.Term) error {
	terms, err := CleanTerms(ctx, state, c)
	if err != nil {
		return err
	}
	terms = append(terms, term)
	value, _ := json.Marshal(terms[max(len(terms)-maxCleanTerms, 0):]) // numbers cannot fail to encode
	_, err = state.UpdateState(ctx, catalog.StateChange{Key: cleanKey(c), Value: value, Expect: catalog.AnyVersion})
	return err
}
