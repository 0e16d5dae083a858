package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// A count reads every catalog entry that is due, so it is limited: briefly where nobody is asked.
const (
	countTimeAsking = 30 * time.Second
	countTimeScript = 3 * time.Second
)

func yesFlag(f *pflag.FlagSet) *bool {
	return f.Bool("yes", false, "do not ask on a terminal before existing rows are deleted")
}

// consent is what the user gave for a command that may delete existing rows.
type consent struct {
	yes bool
	age string // as it was written, if the command has one
}

var bareMinutes = regexp.MustCompile(`^-?[0-9.]+m$`)

// mayMeanMonths reports whether an age such as 6m is unconfirmed.
func (c consent) mayMeanMonths() bool { return !c.yes && bareMinutes.MatchString(c.age) }

func (c consent) refuseMinutes(notice string) error {
	return usage("%snothing was changed, because %s means minutes, not months; for months use days, such as 180d; for minutes write %[2]s0s, or pass --yes", notice, c.age)
}

// writtenAge is a duration flag that also keeps its text.
type writtenAge struct {
	pflag.Value
	text *string
}

func (w writtenAge) Set(text string) error {
	*w.text = text
	return w.Value.Set(text)
}

// interactive reports whether someone can see a question and answer it.
func (a *app) interactive() bool { return isTerminal(a.in) && isTerminal(a.err) }

func (a *app) askToDelete(ctx context.Context, notice string) error {
	if !a.confirmed(ctx, notice+"Permanently delete them?") {
		return usage("nothing was changed: answer y, or pass --yes")
	}
	return nil
}

// confirmExpiry precedes every change of retention. effect describes the change in whole lines. On
// a terminal it asks unless count shows that no rows are due. Otherwise it returns the lines to
// print after the change. A script depends on the count only if its age may mean months.
func (a *app) confirmExpiry(ctx context.Context, given consent, effect string, count func(context.Context) (client.Expiring, error)) (notice string, _ error) {
	ask, limit := !given.yes && a.interactive(), countTimeScript
	needsCount := ask || given.mayMeanMonths()
	if needsCount {
		limit = countTimeAsking
	} else if a.json {
		return "", nil
	}
	counting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	due, err := count(counting)
	problem, refused := errors.AsType[*client.Problem](err)
	switch {
	case err == nil && due.Rows == 0:
		return effect + "No uploaded rows are due now.\n", nil
	case err == nil:
		notice = fmt.Sprintf("%sDue now: about %s, not counting rows that await upload.\n", effect, expiringText(due))
	case needsCount && refused && (problem.Status == http.StatusBadRequest || problem.Status == http.StatusUnauthorized || problem.Status == http.StatusNotFound):
		return "", err // the change would fail in the same way
	case counting.Err() != nil:
		notice = fmt.Sprintf("%sRows may be due now; counting them took more than %s.\n", effect, spell(limit))
	default:
		notice = fmt.Sprintf("%sRows may be due now, but could not be counted: %v\n", effect, err)
	}
	if ask {
		return "", a.askToDelete(ctx, notice)
	}
	if given.mayMeanMonths() {
		return "", given.refuseMinutes(notice)
	}
	return notice, nil
}

func expiringText(e client.Expiring) string {
	return fmt.Sprintf("%s (%s) in %s", countOf(e.Rows, "row"), bytesText(e.Bytes), countOf(e.Streams, "stream"))
}

// ageEffect spells out an age, because 6m is easily meant as six months.
func ageEffect(age time.Duration) string {
	if age <= 0 || age == streamops.Forever {
		return ""
	}
	return fmt.Sprintf("Existing and new rows will be permanently deleted %s after their arrival.\n", spell(age))
}

func withNotice(result, notice string) string { return strings.TrimSuffix(result+"\n"+notice, "\n") }

// confirmRule confirms a rule with this age, or its removal if the age is 0.
func (a *deleteCommands) confirmRule(ctx context.Context, c *client.Client, given consent, rule client.RetentionRule, age time.Duration) (notice string, _ error) {
	effect := ageEffect(age)
	if rule.Idle != "" {
		effect = fmt.Sprintf("Existing and new streams will be permanently deleted %s after their last append.\n", spell(age))
	}
	effect += "A rule for a longer prefix overrides this.\n"
	switch age {
	case streamops.Forever:
		return "", nil
	case 0:
		effect = "Without the rule, its streams follow the next shorter prefix, or their shard's retention.\n"
	}
	return a.confirmExpiry(ctx, given, effect, func(ctx context.Context) (client.Expiring, error) { return c.PreviewRetention(ctx, rule) })
}

// confirmPolicy confirms the shard retention of a plan.
func (a *configureCommands) confirmPolicy(ctx context.Context, t *tier, f *topologyFlags, policy catalog.Retention) error {
	if !f.setsRetention() || policy.Keeps() {
		return nil
	}
	effect := ""
	if policy.Age > 0 { // consumers, rules and the size floor can keep rows for longer
		effect = fmt.Sprintf("This retention lets existing and new rows be permanently deleted %s after their arrival.\n", spell(policy.Age))
	}
	notice, err := a.confirmExpiry(ctx, consent{*f.yes || f.dryRun, f.ageText}, effect, func(ctx context.Context) (client.Expiring, error) {
		due, err := streamops.New(t.Catalog, t.Classes, nil).PreviewPolicy(ctx, policy)
		return client.Expiring(due), err
	})
	fmt.Fprint(a.err, notice)
	return err
}

// confirmTrim confirms a trim before a time that was given as a duration.
func (a *deleteCommands) confirmTrim(ctx context.Context, tg target, given consent, stream string, age time.Duration) error {
	before := time.Now().Add(-age)
	notice := fmt.Sprintf("This trims rows older than %s, from before %s.\n", spell(age), before.UTC().Format(time.RFC3339))
	ask := !given.yes && a.interactive()
	if (ask || given.mayMeanMonths()) && a.mayStartBefore(ctx, tg, stream, before) {
		if ask {
			return a.askToDelete(ctx, notice)
		}
		return given.refuseMinutes(notice)
	}
	if !a.json {
		fmt.Fprint(a.err, notice)
	}
	return nil
}

// confirmTrimAtDate prints nothing for scripts, because a date has no unit to mistake.
func (a *deleteCommands) confirmTrimAtDate(ctx context.Context, tg target, yes bool, stream string, before time.Time) error {
	if yes || !a.interactive() || !a.mayStartBefore(ctx, tg, stream, before) {
		return nil
	}
	return a.askToDelete(ctx, fmt.Sprintf("This trims rows from before %s.\n", before.UTC().Format(time.RFC3339)))
}

// mayStartBefore reads only the first row, because a count by timestamp would download all that are due.
func (a *deleteCommands) mayStartBefore(ctx context.Context, tg target, stream string, t time.Time) bool {
	older := false
	err := a.withReader(ctx, tg, node.ModeRead, func(c *client.Client) error {
		for row, err := range c.Rows(ctx, stream, client.ReadOptions{Limit: 1}) {
			if err != nil {
				return err
			}
			older = time.Unix(0, row.Time).Before(t)
		}
		return nil
	})
	return older || err != nil && !errors.Is(err, client.ErrNoStream) && !errors.Is(err, client.ErrDeleted)
}

// warnLongerRetention prints one warning per command, although the preview and the change both have it.
func (a *app) warnLongerRetention(description string) {
	if !a.warnedLonger.Swap(true) {
		a.warnf("%s", description)
	}
}

// warnLongerPolicy names the old and the new retention of the shards, if the new one can keep more.
func (a *configureCommands) warnLongerPolicy(ctx context.Context, t *tier, policy catalog.Retention) error {
	epochs, err := t.Catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	if len(epochs) == 0 {
		return nil
	}
	old := node.Newest(epochs).Retention
	if !keepsMore(old, policy) {
		return nil
	}
	after := "keeps every row forever"
	if !policy.Keeps() {
		after = health.RetentionOf(policy).String()
	}
	a.warnLongerRetention(fmt.Sprintf("this lengthens the retention of the shards. The old policy %s. The new one %s", health.RetentionOf(old), after))
	return nil
}

// keepsMore relies on any one limit being enough to delete a row, and on a policy without limits deleting every consumed row.
func keepsMore(old, policy catalog.Retention) bool {
	if old.Keeps() || policy.Keeps() {
		return !old.Keeps()
	}
	was, is := health.RetentionOf(old), health.RetentionOf(policy)
	if is.SegmentBytes > was.SegmentBytes || is.MinSegments > was.MinSegments {
		return true
	}
	limits := func(r catalog.Retention) [4]uint64 {
		return [...]uint64{r.Rows, uint64(r.Bytes), uint64(r.Age), r.Segments}
	}
	before, after, none := limits(old), limits(policy), [4]uint64{}
	if before == none || after == none {
		return after != none
	}
	for i, limit := range before {
		removedOrRaised := after[i] == 0 || after[i] > limit
		if limit > 0 && removedOrRaised {
			return true
		}
	}
	return false
}
