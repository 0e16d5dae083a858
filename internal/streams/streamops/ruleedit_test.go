package streamops

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
)

func TestRuleLimits(t *testing.T) {
	t.Parallel()
	fill := func(rule func(int) RuleChange) int {
		e := newRuleEdit(catalog.PrefixRules{catalog.ExpiryHold: 0})
		for i := 0; ; i++ {
			if _, err := e.Apply(rule(i)); err != nil {
				if size := len(e.Changes()[0].Value); !errors.Is(err, ErrRuleLimit) || len(e.Rules) != i || !e.stored().Held() || size > catalog.MaxStateValue {
					t.Errorf("rule %d leaves %d rules in %d bytes: %v", i, len(e.Rules), size, err)
				}
				return i
			}
		}
	}
	if n := fill(func(i int) RuleChange { return RuleChange{Prefix: fmt.Sprintf("topics/%073d/", i), Age: Forever} }); n < 10_000 {
		t.Errorf("%d topics with long names can have a rule", n)
	}
	if n := fill(func(i int) RuleChange { return RuleChange{Prefix: fmt.Sprint(i), Age: time.Duration(i + 1)} }); n != maxAges {
		t.Errorf("%d ages", n)
	}
}

func TestExpiryDoesNotGrowWithRules(t *testing.T) {
	t.Parallel()
	calls := map[int]int{}
	for _, n := range []int{1000, 10_000} {
		w := newWorld(t)
		e, err := w.EditRules(w.ctx)
		for i := 0; err == nil && i < n; i++ {
			_, err = e.Apply(RuleChange{Prefix: fmt.Sprintf("t%d/", i), Age: day})
		}
		w.ok(err)
		_, err = w.state.UpdateState(w.ctx, e.Changes()...)
		w.ok(err)
		w.write("t0/0", fmt.Sprintf("t%d/0", n-1), "other")
		w.Clock.Advance(2 * day)
		counted := verbs.Around(w.Catalog, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
			calls[n]++
			return do(ctx)
		})
		if trims, err := New(counted, nil, nil).Expire(w.ctx, context.Cause); trims != 2 || err != nil {
			t.Errorf("%d rules: %d trims, %v", n, trims, err)
		}
	}
	if calls[1000] != calls[10_000] {
		t.Errorf("catalog calls by number of rules: %v", calls)
	}
}
