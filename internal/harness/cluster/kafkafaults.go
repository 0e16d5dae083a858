//go:build unix

package cluster

import "github.com/strandline/strandline/segment"

// kafkaFaults are those that only the Kafka mode has.
func (c *chaos) kafkaFaults() []fault {
	return []fault{
		{"switch mirroring", 2, c.switchMirroring},
		{"lose a busy disk", 2, c.loseBusyDisk},
		{"rebuild a catalog", 2, c.rebuildIntact},
		{"replace a consumer", 3, c.replaceConsumer},
	}
}

func (c *chaos) switchMirroring() {
	c.overlapping.Wait()
	command := "mirror enable --yes"
	if c.mirrored {
		command = "mirror disable --yes"
	}
	c.event("  %s", command)
	c.ok(c.cli("%s", command))
	c.mirrored, c.topic.everMirror = !c.mirrored, true
}

// loseBusyDisk picks a writer with unpublished mirrored rows, if mirroring is on.
func (c *chaos) loseBusyDisk() {
	if c.mirrored {
		c.loseMirroredRows(func() {})
	} else {
		c.loseDisk(c.writer(), "")
	}
}

// rebuildIntact rebuilds a catalog that works, so mirrored rows must keep their offsets.
func (c *chaos) rebuildIntact() {
	c.overlapping.Wait()
	c.loseCatalog(c.add("rebuilds", 1)%2 == 0, func() {})
}

func (c *chaos) replaceConsumer() {
	k := c.topic
	k.awaitGroups()
	m := k.members[c.rng.IntN(len(k.members))]
	m.stop()
	*m = *k.join(m.group)
}

// losingCatalog notes what is published before the catalog is lost. Call the result after the rebuild.
func (k *kafkaLoad) losingCatalog() (rebuilt func()) {
	if k == nil || !k.everMirror {
		return func() {}
	}
	mirroring := k.mirrored
	if mirroring {
		k.mayLose.Store(true)
	}
	var published []pos
	for _, l := range k.partitions {
		published = append(published, posOf(k.stream(l.stream).Last))
	}
	return func() {
		epochs := retry(k.run, "read the epochs", k.catalog.Topologies)
		resumed := posOf(segment.Pos{Epoch: epochs[len(epochs)-1].Epoch})
		for p, l := range k.partitions {
			l.lose(catalogLoss{mirroring: mirroring, published: published[p], resumed: resumed})
		}
	}
}
