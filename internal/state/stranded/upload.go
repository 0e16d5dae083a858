package stranded

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/segment"
)

// uploadLife is when writers remove a request whose sender has died.
const uploadLife = time.Hour

// Upload asks a chain's owner, through the catalog, to publish the rows that it has acknowledged.
type Upload struct {
	Chain segment.Chain `json:"chain"`
	// Term is the earliest whose owner may confirm it.
	Term segment.Term `json:"term"`
	Done bool         `json:"done,omitempty"`

	key     string
	version int64
}

// NewUpload returns a request that no earlier confirmation can match.
func NewUpload(chain segment.Chain, term segment.Term) Upload {
	return Upload{Chain: chain, Term: term, key: statetable.WitnessUploads + uuid.NewString()}
}

// Poll reports whether the request is confirmed. It stores the request if the catalog lacks it.
func (u Upload) Poll(ctx context.Context, state catalog.StateStore) (bool, error) {
	r, err := state.GetState(ctx, u.key)
	if errors.Is(err, catalog.ErrNotFound) {
		return false, u.store(ctx, state)
	}
	if err == nil {
		err = json.Unmarshal(r.Value, &u)
	}
	return u.Done, err
}

// Confirm follows a flush that began after the request was listed.
func (u Upload) Confirm(ctx context.Context, state catalog.StateStore) error {
	u.Done = true
	return u.store(ctx, state)
}

func (u Upload) store(ctx context.Context, state catalog.StateStore) error {
	value, _ := json.Marshal(u) // no field can fail to encode
	_, err := state.UpdateState(ctx, catalog.StateChange{Key: u.key, Value: value, Expect: u.version})
	return err
}

// Withdraw removes the request. After a failure, PendingUploads does so later.
func (u Upload) Withdraw(ctx context.Context, state catalog.StateStore) {
	_, _ = state.UpdateState(ctx, catalog.StateChange{Key: u.key, Expect: catalog.AnyVersion, Delete: true})
}

// PendingUploads lists the unconfirmed requests.
func PendingUploads(ctx context.Context, state catalog.StateStore, now time.Time) (pending []Upload, _ error) {
	records, err := catalog.AllState(ctx, state, statetable.WitnessUploads)
	if err != nil {
		return nil, fmt.Errorf("list the requested uploads: %w", err)
	}
	for _, r := range records {
		u := Upload{key: r.Key, version: r.Version}
		if json.Unmarshal(r.Value, &u) != nil || now.Sub(r.Updated) > uploadLife {
			u.Withdraw(ctx, state)
		} else if !u.Done {
			pending = append(pending, u)
		}
	}
	return pending, nil
}
