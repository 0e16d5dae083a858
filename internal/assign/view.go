package assign

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// View is the state of one epoch.
type View struct {
	Now     time.Time // the catalog's clock
	Members []Member  // by address
	Shards  []Shard   // open chains, by number
	Weights Weights   // optional; Read does not set it

	obsolete []catalog.StateChange // deletes the records of earlier epochs
}

// Read reads the chains and then the claims, so that no term is seen without its claim.
func Read(ctx context.Context, c catalog.Catalog, epoch segment.Epoch) (*View, error) {
	rows, err := c.Chains(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the shards: %w", err)
	}
	v, claims := &View{}, map[string]Claim{}
	first := ClaimKey(segment.Chain{Epoch: epoch})
	for after, more := "", true; more; {
		page, err := c.ListState(ctx, prefix, after, 0)
		if err != nil {
			return nil, fmt.Errorf("list the writers: %w", err)
		}
		v.Now, more = page.Now, page.More
		for _, r := range page.Records {
			switch after = r.Key; {
			case strings.HasPrefix(r.Key, MemberPrefix):
				v.addMember(r, epoch)
			case !strings.HasPrefix(r.Key, ClaimPrefix):
			case r.Key < first:
				v.obsolete = append(v.obsolete, catalog.StateChange{Key: r.Key, Expect: r.Version, Delete: true})
			default:
				claims[r.Key] = ClaimOf(r)
			}
		}
	}
	slices.SortStableFunc(v.Members, func(a, b Member) int { return cmp.Compare(a.Address, b.Address) })
	for i := range rows {
		if row := &rows[i]; row.Epoch == epoch && !row.Closed {
			v.Shards = append(v.Shards, Shard{Row: *row, Claim: claims[ClaimKey(row.Chain)]})
		}
	}
	return v, nil
}

func (v *View) addMember(r catalog.StateRecord, epoch segment.Epoch) {
	m := Member{ID: strings.TrimPrefix(r.Key, MemberPrefix), Version: r.Version, Age: max(0, v.Now.Sub(r.Updated))}
	switch err := json.Unmarshal(r.Value, &m); {
	case err == nil && m.Epoch == epoch:
		v.Members = append(v.Members, m)
	case m.Epoch <= epoch && m.Age > DeadAfter+m.Slack:
		v.obsolete = append(v.obsolete, catalog.StateChange{Key: r.Key, Expect: r.Version, Delete: true})
	}
}
