package importer

import (
	"context"
	"errors"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// Abandon ends the imports of the named topics, and opens them with the records that they have.
// It does not use the source.
func Abandon(ctx context.Context, o Options) (err error) {
	r := newRun(o)
	defer r.close()
	if r.target.cluster, err = connect(ctx, "the target", r.Target); err != nil {
		return err
	}
	found, edits := problems{}, map[string]edit{}
	for name, state := range r.target.states(ctx, r.Topics) {
		switch {
		case state.err != nil:
			found[name] = state.err
		case !state.value.exists:
			found[name] = errors.New("the target has no such topic; check the name and --to")
		case state.value.Phase == "":
			found[name] = errors.New("it is not being imported; check the name and --to")
		case state.value.Phase == importwire.Finished:
			found[name] = errors.New("its import is already finished; to delete the topic, use strandline topics delete")
		default:
			edits[name] = edit{state: importwire.State{Phase: importwire.Abandoned, Source: state.value.Source}}
		}
	}
	abandoned := r.target.apply(ctx, edits, store)
	for _, name := range sortedKeys(abandoned) {
		if found[name] = abandoned[name].err; found[name] == nil {
			r.report(Abandoned, name, "abandoned the import. The topic keeps what was copied, and is open for writing. To delete the copy, run strandline topics delete "+name)
		}
	}
	if err := r.failAll(ctx, found); err != nil {
		return err
	}
	return r.outcome("could not be abandoned")
}
