package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/streamops"
)

func (a *deleteCommands) retentionCommand() *cobra.Command {
	return parentCommand(&cobra.Command{
		Use:   "retention",
		Short: "Set how long streams are kept, by name prefix",
		Long: "A rule keeps rows for some time after they arrive, or whole streams for some time after their last append. Row timestamps count only in Kafka topics that allow future ones. " +
			"The longest matching prefix applies, " +
			"and the empty prefix matches every stream. Streams without a rule follow their shard's retention (see topology set), " +
			"which by default keeps everything.\n\n" +
			"An auditor applies the rules every --retention-every. It does not wait for consumers.",
	}, a.retentionSet(), a.retentionLs(), a.retentionRm(), a.retentionConfirm(), a.retentionProtect(), a.retentionUnprotect())
}

const dryRunRule = "print what would expire now, and change nothing"

func (a *deleteCommands) retentionSet() *cobra.Command {
	cmd := &cobra.Command{
		Use: "set PREFIX (--age AGE | --idle TIME)", Short: "Permanently delete the old rows of matching streams, or whole idle streams",
		Long: "Creates or replaces the rule for PREFIX, which is literal text, not a pattern. The rule also applies to existing rows.\n\n" +
			"With --idle, a stream keeps all its rows until nothing has been appended for that long, and is then deleted as by rm. Kafka topics are never deleted as idle, " +
			"so an idle rule is refused while it would replace the age that they inherit.\n\n" +
			"If the change keeps any rows for longer than before, a warning names the old and the new retention.",
		Args: cobra.ExactArgs(1),
	}
	tg := newTarget(cmd.Flags())
	ageText := cmd.Flags().String("age", "", "how long to keep rows after they arrive, such as 30m (minutes), 12h, 7d or 1y, or forever")
	idleText := cmd.Flags().String("idle", "", "delete each whole stream once nothing has been appended to it for this long, such as 7d")
	dryRun := cmd.Flags().Bool("dry-run", false, dryRunRule)
	yes := yesFlag(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		rule, age, err := parseRule(cmd.Flags(), args[0], *ageText, *idleText)
		if err != nil {
			return err
		}
		a.warnIfWildcard(rule.Prefix)
		if *dryRun {
			return a.previewRule(cmd.Context(), tg, rule, age)
		}
		return a.withTarget(cmd.Context(), tg, node.ModeWrite, func(c *client.Client) error {
			notice, err := a.confirmRule(cmd.Context(), c, consent{*yes, cmp.Or(*idleText, *ageText)}, rule, age)
			if err != nil {
				return err
			}
			if err := c.SetRetention(cmd.Context(), rule); err != nil {
				return err
			}
			return printResult(a.app, rule, withNotice(fmt.Sprintf("Set the retention of prefix %q to %s.", rule.Prefix, ruleText(rule)), notice))
		})
	}
	return cmd
}

// parseRule also returns the rule's age or idle time.
func parseRule(flags *pflag.FlagSet, prefix, ageText, idleText string) (client.RetentionRule, time.Duration, error) {
	rule := client.RetentionRule{Prefix: prefix}
	switch hasAge, hasIdle := flags.Changed("age"), flags.Changed("idle"); {
	case hasAge && hasIdle:
		return rule, 0, usage("give --age or --idle, not both, because an age deletes parts of a stream")
	case hasIdle:
		idle, err := streamops.ParseIdle(idleText)
		if err != nil {
			return rule, 0, usage("--idle %q: %w", idleText, err)
		}
		rule.Idle = streamops.FormatAge(idle)
		return rule, idle, nil
	case !hasAge:
		return rule, 0, usage("give --age to delete old rows, or --idle to delete whole streams, with a duration such as 7d")
	}
	age, err := streamops.ParseAge(ageText)
	if err != nil {
		return rule, 0, usage("--age %q: %w", ageText, err)
	}
	rule.Age = streamops.FormatAge(age)
	return rule, age, nil
}

// ruleText is a rule's age, or its idle time marked as such.
func ruleText(r client.RetentionRule) string {
	if r.Idle != "" {
		return r.Idle + " idle"
	}
	return r.Age
}

func (a *deleteCommands) warnIfWildcard(prefix string) {
	if literal, _, ok := strings.Cut(prefix, "*"); ok {
		fmt.Fprintf(a.err, "strandline: warning: * in a prefix is not a wildcard; did you mean %q?\n", literal)
	}
}

func (a *deleteCommands) retentionRm() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rm PREFIX", Short: "Delete a retention rule",
		Long: "Its streams fall back to the next shorter prefix, or to their shard's retention. That can expire rows: check with --dry-run.",
		Args: cobra.ExactArgs(1),
	}
	tg := newTarget(cmd.Flags())
	dryRun := cmd.Flags().Bool("dry-run", false, dryRunRule)
	yes := yesFlag(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		rule := client.RetentionRule{Prefix: args[0]}
		if *dryRun {
			return a.previewRule(cmd.Context(), tg, rule, 0)
		}
		return a.withTarget(cmd.Context(), tg, node.ModeWrite, func(c *client.Client) error {
			notice, err := a.confirmRule(cmd.Context(), c, consent{yes: *yes}, rule, 0)
			if err != nil {
				return err
			}
			if err := c.RemoveRetention(cmd.Context(), rule.Prefix); err != nil {
				return err
			}
			return printResult(a.app, rule, withNotice(fmt.Sprintf("Deleted the retention rule for prefix %q.", rule.Prefix), notice))
		})
	}
	return cmd
}

func (a *deleteCommands) previewRule(ctx context.Context, tg target, rule client.RetentionRule, age time.Duration) error {
	type preview struct {
		client.RetentionRule
		Expiring client.Expiring `json:"expiring"`
	}
	return a.withTarget(ctx, tg, node.ModeRead, func(c *client.Client) error {
		e, err := c.PreviewRetention(ctx, rule)
		if err != nil {
			return err
		}
		what := "No rows"
		if e.Rows > 0 {
			what = "About " + expiringText(e)
		}
		what += " would expire now"
		if rule.Idle != "" {
			what += ", after " + spell(age) + " without an append"
		} else if age > 0 && age != streamops.Forever {
			what += ", at an age of " + spell(age)
		}
		return printResult(a.app, preview{rule, e}, what+". Nothing was changed.")
	})
}

func (a *deleteCommands) retentionLs() *cobra.Command {
	cmd := &cobra.Command{Use: "ls", Short: "List the retention rules", Args: cobra.NoArgs}
	tg := newTarget(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.withTarget(cmd.Context(), tg, node.ModeRead, func(c *client.Client) error {
			rules, err := c.RetentionRules(cmd.Context())
			if err != nil {
				return err
			}
			if a.json {
				return a.printJSON(rules)
			}
			rows := [][]string{{"PREFIX", "AGE"}}
			for _, r := range rules {
				rows = append(rows, []string{cmp.Or(r.Prefix, `"" (all streams)`), ruleText(r)})
			}
			return table(a.out, rows)
		})
	}
	return cmd
}

// printResult prints a line of text, or the result itself with --json.
func printResult[T any](a *app, result T, text string) error {
	if a.json {
		return a.printJSON(result)
	}
	_, err := fmt.Fprintln(a.out, text)
	return err
}
