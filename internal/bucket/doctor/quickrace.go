package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/objstore"
)

const (
	createRaceCheck  = "create-once-race"
	replaceRaceCheck = "replace-race"
	// Many small races are quicker than one large one: SeaweedFS admits one competitor every two seconds.
	quickRaceKeys = 12
	quickRacers   = 2
)

// race lets PUTs compete to create a few keys, and then to replace them.
func (q *quick) race(ctx context.Context) {
	created := make([]objstore.Info, quickRaceKeys)
	rounds := AtOnce(quickRaceKeys, func(i int) error {
		key := fmt.Sprintf("%s%s/%d", q.dir, createRaceCheck, i)
		winner, err := q.raceRound(ctx, key, once)
		if err == nil {
			created[i] = objstore.Info{Key: key, ETag: winner.ETag}
		}
		return err
	})
	created = slices.DeleteFunc(created, func(o objstore.Info) bool { return o.Key == "" })
	err := combineRounds(rounds)
	q.end(createRaceCheck, err)
	if err != nil {
		q.end(replaceRaceCheck, skips("not run: %s did not pass", createRaceCheck))
		return
	}
	rounds = AtOnce(len(created), func(i int) error { return q.replaceRound(ctx, created[i]) })
	q.end(replaceRaceCheck, combineRounds(rounds))
}

// combineRounds fails a race if any round showed a defect. Otherwise one round with a winner is
// enough, so that a lost response does not delay the start.
func combineRounds(rounds []error) error {
	if i := slices.IndexFunc(rounds, isDefect); i >= 0 {
		return rounds[i]
	}
	if slices.Contains(rounds, nil) {
		return nil
	}
	return rounds[0]
}

// raceRound returns the only successful one of several PUTs. If a limit on writes per key
// left the round without a winner, it is repeated.
func (q *quick) raceRound(ctx context.Context, key string, condition objstore.PutOptions) (objstore.Info, error) {
	return retryThrottled(ctx, func() (objstore.Info, error) {
		written := make([]objstore.Info, quickRacers)
		errs := AtOnce(quickRacers, func(i int) (err error) {
			// The body differs from the one it replaces, because equal bytes can keep their ETag.
			written[i], err = q.racePut(ctx, key, append(named(i), condition.IfMatch...), condition)
			return err
		})
		if !slices.Contains(errs, nil) {
			return objstore.Info{}, errs[max(0, slices.IndexFunc(errs, throttled))]
		}
		winner, _, err := winnerOf(errs)
		return written[winner], err
	})
}

func (q *quick) replaceRound(ctx context.Context, old objstore.Info) error {
	condition := objstore.PutOptions{IfMatch: old.ETag}
	_, raceErr := q.raceRound(ctx, old.Key, condition)
	if !errors.Is(raceErr, objstore.ErrPrecondition) {
		return raceErr
	}
	// Without a winner, either its response was lost or the store refuses every If-Match.
	current, err := q.d.Head(ctx, old.Key)
	if err != nil {
		return err
	}
	if current.ETag == old.ETag {
		return lacks("If-Match with the object's own ETag is refused: %v", raceErr)
	}
	return raceErr
}
