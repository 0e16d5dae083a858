package broker

import (
	"context"
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
)

type unreachableChains struct{ catalog.Catalog }

func (unreachableChains) Monitor() catalog.Monitor { return nil }

func (unreachableChains) Chains(context.Context) ([]catalog.ChainRow, error) {
	return nil, catalog.ErrUnavailable
}

func TestBareShardFailsIfEarlierEpochsCannotBeChecked(t *testing.T) {
	t.Parallel()
	b := Parts{Catalog: unreachableChains{}}.New(RoleReader, Options{})
	b.Serve(nil, catalog.Topology{Epoch: 2, Shards: 1})
	for ref, want := range map[ShardRef]error{{}: catalog.ErrUnavailable, {Epoch: 2}: nil} {
		if err := b.As(Caller{}).CheckShardEpoch(t.Context(), ref, Range{}); !errors.Is(err, want) {
			t.Errorf("%+v: got %v, want %v", ref, err, want)
		}
	}
}
