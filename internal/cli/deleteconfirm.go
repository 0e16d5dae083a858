package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// confirmStreamDelete asks on a terminal, even if the rows cannot be counted.
func (a *deleteCommands) confirmStreamDelete(ctx context.Context, tg target, stream string, f bulkDelete) error {
	if f.yes || !a.interactive() {
		return nil
	}
	if err := segment.CheckStream(stream); err != nil {
		return err
	}
	var size deleteSize
	err := a.withReader(ctx, tg, node.ModeRead, func(c *client.Client) error {
		if err := refuseProtected(ctx, c, stream); err != nil {
			return err
		}
		size = measureStream(ctx, c, stream, !f.Force)
		return size.fatal()
	})
	if err != nil {
		return err
	}
	if size.missing && !f.Purge {
		return fmt.Errorf("%q: no such stream; see strandline streams, or pass --yes to delete any of its rows that await salvage", stream)
	}
	notice := fmt.Sprintf("Stream %q has %s.\n", stream, size.text("row"))
	if f.Purge {
		notice += "This also purges its rows from storage, erases its name and deletes its cursors.\n"
	}
	return a.askToDelete(ctx, notice)
}

// showPrefixSize adds to the question of rm --prefix, if a person sees it.
func (a *deleteCommands) showPrefixSize(ctx context.Context, tg target, prefix string) error {
	if !a.interactive() {
		return nil
	}
	return a.withReader(ctx, tg, node.ModeRead, func(c *client.Client) error {
		size := measurePrefix(ctx, c, prefix)
		fmt.Fprintf(a.err, "The prefix has %s.\n", size.text("row"))
		return nil
	})
}

// confirmTopicDelete also asks about an empty topic, which still has configs and committed offsets.
func (a *kafkaCommands) confirmTopicDelete(ctx context.Context, tg target, name string, yes, purge bool) error {
	if yes || !a.interactive() {
		return nil
	}
	var contents string
	err := a.withWriter(ctx, tg, node.ModeRead, "", func(c *client.Client) (err error) {
		contents, err = topicContents(ctx, c, name)
		return err
	})
	if purge && problemCode(err) == "no-such-topic" {
		return a.askToDelete(ctx, fmt.Sprintf("Topic %q does not exist.\nThis purges from storage any records that its deletion has left.\n", name))
	}
	if err != nil {
		return err
	}
	return a.askToDelete(ctx, fmt.Sprintf("Topic %q has %s.\nThis deletes the topic, its records and its committed offsets.\n", name, contents))
}

func topicContents(ctx context.Context, c *client.Client, name string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, countTimeAsking)
	defer cancel()
	t, err := c.DescribeTopic(ctx, name)
	if problemCode(err) == "no-such-topic" && !mayBeListed(ctx, c, name) {
		return "", err
	}
	if err != nil || len(t.Details) == 0 {
		size := deleteSize{err: err}
		return size.text("record"), size.fatal()
	}
	if !t.Deleting {
		byConfig := streamops.Protection{}.CheckTopic(streamops.TopicProtection{Name: name, Own: t.Configs})
		if err := firstOf(refuseProtected(ctx, c, t.Details[0].Stream), byConfig); err != nil {
			return "", err
		}
	}
	size := measurePrefix(ctx, c, strings.TrimRight(t.Details[0].Stream, "0123456789"))
	size.complete = !slices.ContainsFunc(t.Details, func(p client.TopicPartition) bool { return p.Unpublished })
	return countOf(t.Partitions, "partition") + " with " + size.text("record"), nil
}

// mayBeListed finds a topic whose deletion has begun, which can be deleted again.
func mayBeListed(ctx context.Context, c *client.Client, name string) bool {
	all, err := c.Topics(ctx)
	return err != nil || slices.ContainsFunc(all, func(t client.Topic) bool { return t.Name == name })
}

// confirmAbort takes a nil transaction if the caller may not look it up.
func (a *kafkaCommands) confirmAbort(ctx context.Context, id string, t *client.Transaction, yes bool) error {
	if yes || !a.interactive() {
		return nil
	}
	notice := ""
	if t != nil {
		notice = fmt.Sprintf("Transaction %d has been open for %s, in the topics %q.\n", t.Number, secondsText(t.AgeSeconds), slices.Sorted(maps.Keys(t.Partitions)))
	}
	return a.askToDelete(ctx, fmt.Sprintf("%sAborting the transaction of %q deletes its records.\n", notice, id))
}

// refuseProtected avoids a question about a delete that would be refused.
func refuseProtected(ctx context.Context, c *client.Client, stream string) error {
	ctx, cancel := context.WithTimeout(ctx, countTimeAsking)
	defer cancel()
	prefixes, _ := c.ProtectedPrefixes(ctx) // if this fails, the delete itself still checks
	return streamops.CheckOutside(prefixes, stream)
}
