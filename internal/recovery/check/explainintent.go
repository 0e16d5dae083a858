package check

import "github.com/strandline/strandline/catalog"

// intentIs explains what stands under an intent and no ref names.
func (f *KeyFacts) intentIs(e *Explanation) {
	in := f.Intent
	if in.State == string(catalog.IntentStanding) {
		e.why("upload pending for %s, announced %s, job deadline %s", in.Serves, relative(f.Now, in.Announced), relative(f.Now, in.Deadline))
	} else {
		e.why("its intent is %s, for %s", in.State, in.Serves)
	}
	judge := f.marker(catalog.DutyOrphan)
	look := "the orphan check runs no earlier than " + relative(f.Now, in.JudgedAt)
	if judge != nil {
		look += ": the task is " + judge.when(f.Now)
	}
	switch catalog.IntentState(in.State) {
	case catalog.IntentStanding:
		if f.Now.Before(in.Deadline) {
			e.is(BeingMade, "a job is writing it")
			e.next("the job commits it, or times out at its deadline, %s", relative(f.Now, in.Deadline))
		} else {
			e.is(Abandoned, "its job did not commit in time: the orphan check deletes it unless the job is resumed")
		}
		e.next("%s (orphan grace %s)", look, spanText(f.OrphanGrace))
	case catalog.IntentCondemned:
		e.is(DeadWaiting, "it was marked for deletion %s: it can no longer be committed and may be deleted at any time", relative(f.Now, in.Changed))
		e.next("%s", look)
	case catalog.IntentBurned:
		f.burnedIs(e, judge)
	}
}

func (f *KeyFacts) burnedIs(e *Explanation, judge *MarkerFact) {
	if f.exists() {
		e.is(LandedLate, "its key was tombstoned %s, so this upload arrived after the delete; it is never read", relative(f.Now, f.Intent.Changed))
	} else {
		e.is(GoneBurned, "it was deleted %s; its key is never reused", relative(f.Now, f.Intent.Changed))
		e.why("the tombstone is kept until no job can generate the key again")
	}
	if judge != nil {
		e.next("a final check deletes any late upload: %s", judge.when(f.Now))
	}
}
