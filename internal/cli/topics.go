package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/streamops"
)

func (a *kafkaCommands) topicsCommand() *cobra.Command {
	return parentCommand(&cobra.Command{
		Use:   "topics",
		Short: "Create, alter, list, describe, import and delete Kafka topics",
		Long: "Partition N of topic T is the stream topics/T/N, unless --kafka-prefix chose another prefix. " +
			"A writer must have been started with --kafka once before topics can be created.",
	}, a.topicsCreate(), a.topicsAlter(), a.topicsList(), a.topicsDescribe(), a.topicsImport(), a.topicsDelete())
}

func (a *kafkaCommands) topicsCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create TOPIC", Short: "Create a topic",
		Long: "Use --set replication.factor=N to choose the factor that Kafka tools read back. It has no effect on storage or durability.",
		Args: cobra.ExactArgs(1),
	}
	tg, f := newTarget(cmd.Flags()), cmd.Flags()
	var o client.TopicOptions
	f.IntVar(&o.Partitions, "partitions", 1, "number of partitions; it can be raised later, but not lowered")
	f.StringVar(&o.Retention, "age", "", "permanently delete records this long after they arrive, such as 12h or 7d, or forever (default: as for other streams)")
	f.IntVar(&o.MaxMessageBytes, "max-message-bytes", 0, "largest record batch that producers may send (default: 1048588)")
	configs := f.StringArray("set", nil, "a Kafka topic config as NAME=VALUE, such as retention.bytes=1073741824; can be repeated")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if o.Partitions < 1 || o.Partitions > topics.MaxPartitions {
			return usage("--partitions %d: use 1 to %d", o.Partitions, topics.MaxPartitions)
		}
		if o.MaxMessageBytes < 0 || o.MaxMessageBytes > math.MaxInt32 {
			return usage("--max-message-bytes %d: use 1 to %d", o.MaxMessageBytes, math.MaxInt32)
		}
		if _, err := streamops.ParseAge(o.Retention); err != nil && o.Retention != "" {
			return usage("--age %q: %w", o.Retention, err)
		}
		o.Configs = strings.Join(*configs, ",")
		return a.withTarget(cmd.Context(), tg, node.ModeWrite, func(c *client.Client) error {
			t, err := c.CreateTopic(cmd.Context(), args[0], o)
			if err != nil {
				return err
			}
			return printResult(a.app, t, withNotice(fmt.Sprintf("Created topic %s with %s.", t.Name, countOf(t.Partitions, "partition")), topicEffect(t.Configs)))
		})
	}
	return cmd
}

func (a *kafkaCommands) topicsAlter() *cobra.Command {
	cmd := &cobra.Command{
		Use: "alter TOPIC", Short: "Change a topic's configs or add partitions",
		Long: "A new cleanup policy or a lower retention also applies to existing records, and can permanently delete them. " +
			"Adding partitions moves keys to other partitions, where they no longer replace their old values.",
		Args: cobra.ExactArgs(1),
	}
	tg, f := newTarget(cmd.Flags()), cmd.Flags()
	partitions := f.Int("partitions", 0, "new number of partitions; it cannot be lowered")
	set := f.StringArray("set", nil, "a Kafka topic config as NAME=VALUE, such as cleanup.policy=compact; can be repeated")
	yes := yesFlag(f)
	reset := f.StringArray("reset", nil, "the name of a config that returns to its default; can be repeated")
	age := f.String("age", "", "set retention.ms to an age, such as 12h or 7d, or forever")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		given := consent{yes: *yes}
		if a.typed(cmd, "age") {
			given.age = *age
			d, err := streamops.ParseAge(*age)
			if err != nil {
				return usage("--age %q: %w", *age, err)
			}
			*set = append(*set, "retention.ms="+topics.RetentionMillis(d))
		}
		change := client.TopicChange{Partitions: *partitions, Configs: strings.Join(*set, ","), Reset: strings.Join(*reset, ",")}
		namesRetention := slices.ContainsFunc(strings.Split(change.Configs+","+change.Reset, ","), func(item string) bool {
			name, _, _ := strings.Cut(item, "=")
			return name == topic.RetentionConfig
		})
		if source := a.inheritedFrom(cmd, "age"); source != "" && !namesRetention {
			return usage("nothing was changed: %s sets an age, which topics alter takes only from its command line; pass --age, or remove that setting", source)
		}
		if f.Changed("partitions") && (*partitions < 1 || *partitions > topics.MaxPartitions) {
			return usage("--partitions %d: use 1 to %d", *partitions, topics.MaxPartitions)
		} else if change == (client.TopicChange{}) {
			return usage("nothing to change; use --set, --reset, --age or --partitions")
		}
		return a.withTarget(cmd.Context(), tg, node.ModeWrite, func(c *client.Client) error {
			notice, err := a.confirmTopic(cmd.Context(), c, given, args[0], change)
			if err != nil {
				return err
			}
			t, err := a.alterTopic(cmd.Context(), c, args[0], change)
			if err != nil {
				return err
			}
			return printResult(a.app, t, withNotice(fmt.Sprintf("Changed topic %s: %s, %s", t.Name, countOf(t.Partitions, "partition"), topicConfigs(&t)), notice))
		})
	}
	return cmd
}

// topicRetention words the cleanup policy, retention.ms and retention.bytes.
func topicRetention(t *client.Topic) string {
	var limits []string
	age, size := topicLimits(t.Configs)
	if age != streamops.Forever {
		limits = append(limits, streamops.FormatAge(age))
	}
	if size >= 0 {
		limits = append(limits, printable.Bytes(size))
	}
	if topic.Compacts(t.Configs) {
		limits = append(limits, "compacted")
	}
	return cmp.Or(strings.Join(limits, ", "), "-")
}

// topicConfigs lists retention.ms, max.message.bytes and the other configs that are set.
func topicConfigs(t *client.Topic) string {
	shown := []string{"retention.ms=" + t.Configs["retention.ms"], "max.message.bytes=" + t.Configs["max.message.bytes"]}
	defaults := []string{"cleanup.policy=delete", "message.timestamp.type=CreateTime", "retention.bytes=-1"}
	for _, name := range slices.Sorted(maps.Keys(t.Configs)) {
		if pair := name + "=" + t.Configs[name]; !slices.Contains(shown, pair) && !slices.Contains(defaults, pair) {
			shown = append(shown, pair)
		}
	}
	return strings.Join(shown, ", ")
}

func (a *kafkaCommands) topicsList() *cobra.Command {
	cmd := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the topics", Args: cobra.NoArgs}
	tg := newTarget(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.withTarget(cmd.Context(), tg, node.ModeRead, func(c *client.Client) error {
			topics, err := c.Topics(cmd.Context())
			if err != nil {
				return err
			}
			if a.json {
				return a.printJSON(topics)
			}
			rows := [][]string{{"TOPIC", "PARTITIONS", "RETENTION", "STATE"}}
			for _, t := range topics {
				rows = append(rows, []string{t.Name, strconv.Itoa(t.Partitions), topicRetention(&t), topicState(&t)})
			}
			return table(a.out, rows)
		})
	}
	return cmd
}

func topicState(t *client.Topic) string {
	switch {
	case t.Deleting:
		return "deleting"
	case t.Import.Phase == string(importwire.Copying):
		return "importing"
	}
	return "active"
}

// topicImportLine is empty for a topic that had no import.
func topicImportLine(i client.TopicImport) string {
	if i.Phase == "" {
		return ""
	}
	line := fmt.Sprintf("Import: %s (source %q, started %s).", i.Phase, i.Source, i.Started.UTC().Format(time.RFC3339))
	if i.Phase == string(importwire.Copying) {
		line += " Producers are refused until you run strandline topics import --finish."
	}
	return line + "\n"
}

func (a *kafkaCommands) topicsDescribe() *cobra.Command {
	cmd := &cobra.Command{
		Use: "describe TOPIC", Short: "Show a topic's partitions, leaders, offsets and sizes",
		Long: "START is a partition's first offset. END is the offset after the last record that consumers can see. " +
			"RECORDS omits erased records, but includes those that were aborted or removed by compaction. SIZE is what retention.bytes counts: uploaded records, as their producers sent them. " +
			"STORED is what they take in the bucket, after compression. " +
			"In a compacted topic, no key occurs twice before the offset CLEANED.",
		Args: cobra.ExactArgs(1),
	}
	tg := newTarget(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.withWriter(cmd.Context(), tg, node.ModeRead, "", func(c *client.Client) error {
			t, err := c.DescribeTopic(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if a.json {
				return a.printJSON(t)
			}
			fmt.Fprintf(a.out, "Topic %s: %s, %s\n%s\n", t.Name, countOf(t.Partitions, "partition"), topicConfigs(&t), topicImportLine(t.Import))
			if err := table(a.out, partitionRows(&t)); err != nil {
				return err
			}
			a.printTopicTotal(&t)
			if slices.ContainsFunc(t.Details, func(p client.TopicPartition) bool { return p.Leader == "" }) {
				fmt.Fprintln(a.out, "\nKafka clients cannot use a partition without a leader. Its shard needs a running writer with --kafka; see strandline status.")
			}
			return nil
		})
	}
	return cmd
}

func partitionRows(t *client.Topic) [][]string {
	rows := [][]string{{"PARTITION", "STREAM", "SHARD", "LEADER", "START", "END"}}
	for i, p := range t.Details {
		start := strconv.FormatInt(p.Start, 10)
		if p.Start < 0 {
			start = "lost"
		}
		rows = append(rows, []string{strconv.Itoa(i), p.Stream, fmt.Sprint(p.Shard), cmp.Or(p.Leader, "none"), start, strconv.FormatInt(p.End, 10)})
	}
	if topic.Compacts(t.Configs) {
		rows[0] = append(rows[0], "CLEANED", "LAST CLEANING")
		for i, p := range t.Details {
			at := "never"
			if !p.CleanedAt.IsZero() {
				at = p.CleanedAt.UTC().Format(time.RFC3339)
			}
			rows[i+1] = append(rows[i+1], strconv.FormatInt(p.Cleaned, 10), at)
		}
	}
	rows[0] = append(rows[0], "RECORDS", "SIZE")
	for i, p := range t.Details {
		records, size := partitionSize(t, p)
		rows[i+1] = append(rows[i+1], records, size)
	}
	if topicStoredBytes(t) > 0 {
		rows[0] = append(rows[0], "STORED")
		for i, p := range t.Details {
			rows[i+1] = append(rows[i+1], bytesText(p.StoredBytes))
		}
	}
	return rows
}

func topicStoredBytes(t *client.Topic) (bytes int64) {
	for _, p := range t.Details {
		bytes += p.StoredBytes
	}
	return bytes
}

func partitionSize(t *client.Topic, p client.TopicPartition) (records, size string) {
	if records, size = countText(p.Records), bytesText(p.SentBytes); p.Unpublished {
		size += " *"
	}
	if p.Start < 0 {
		records = "unknown"
	} else if topic.Compacts(t.Configs) && p.Records > 0 {
		records = "at most " + records
	}
	return records, size
}

func (a *kafkaCommands) printTopicTotal(t *client.Topic) {
	var total client.TopicPartition
	for _, p := range t.Details {
		total.Records, total.SentBytes = total.Records+p.Records, total.SentBytes+p.SentBytes
		total.Start, total.Unpublished = min(total.Start, p.Start), total.Unpublished || p.Unpublished
	}
	records, size := partitionSize(t, total)
	if stored := topicStoredBytes(t); stored > 0 {
		size += " as sent, " + bytesText(stored) + " stored in the bucket"
	}
	if fmt.Fprintf(a.out, "\nTotal records: %s. Total size: %s\n", records, size); total.Unpublished {
		fmt.Fprintln(a.out, "* A writer may have records that are not uploaded yet. Sizes omit them, and so do counts unless they are mirrored.")
	}
}

func (a *kafkaCommands) topicsDelete() *cobra.Command {
	cmd := &cobra.Command{
		Use: "delete TOPIC", Short: "Permanently delete a topic, its records and its committed offsets",
		Long: "On a terminal, it shows the records and bytes and asks first.\n\n" +
			"The owner of each partition must confirm the deletion. If one does not within a few seconds, the command fails, " +
			"and the writers finish the deletion later. The name stays taken until then.",
		Args: cobra.ExactArgs(1),
	}
	tg := newTarget(cmd.Flags())
	yes := yesFlag(cmd.Flags())
	purgeFlag := cmd.Flags().Bool("purge", false, "remove the records from storage in about 30 minutes (three read graces), with a receipt; needs a running auditor, and also works on a deleted topic")
	var reference string
	referenceFlag(cmd.Flags(), &reference)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		purge := *purgeFlag && a.typed(cmd, "purge") // a setting for rm must not change what this does
		if err := a.checkReference(cmd, purge, &reference); err != nil {
			return err
		}
		if err := a.confirmTopicDelete(cmd.Context(), tg, args[0], *yes, purge); err != nil {
			return err
		}
		if purge {
			return a.purgeTopic(cmd.Context(), tg, args[0], reference)
		}
		return a.withTarget(cmd.Context(), tg, node.ModeWrite, func(c *client.Client) error {
			if err := c.DeleteTopic(cmd.Context(), args[0]); err != nil {
				return err
			}
			return printResult(a.app, client.Topic{Name: args[0]}, fmt.Sprintf("Deleted topic %s.", args[0]))
		})
	}
	return cmd
}

// purgeTopic prefers a running writer, which can count the records that are not uploaded yet.
func (a *kafkaCommands) purgeTopic(ctx context.Context, tg target, name, reference string) error {
	purge := request(func(c *client.Client) error {
		done, err := c.PurgeTopic(ctx, name, reference)
		if err != nil {
			return err
		}
		return printResult(a.app, done, fmt.Sprintf("Deleted topic %s and scheduled its purge.", name)+a.receiptNotice(ctx, tg, done.Receipt))
	})
	return a.withRoute(ctx, tg, node.ModeWrite, purge, func(via *route) error {
		here := func(s *broker.Session, _ []catalog.Topology) error {
			if err := s.ReferToWriter(ctx); err != nil {
				return err
			}
			return purge.on(via.Local())
		}
		return deletion{here: here, atServer: purge}.run(ctx, via)
	})
}
