// Package localtier is the writer's side: rows become durable here, are published
// slot by slot, and are absorbed into the catalog.
//
//	Writer            the shards of a process: routing, flush, close, status
//	  shard log       one chain (epoch, shard), owned by one directory
//	    wal           its segment files: group commit, rotation, recovery
//	    publisher     sealed segment -> slot -> refs, strictly in order
//	    lease         liveness of the ownership; safety is in the bucket and the guards
//
//	<Dir>/<epoch 8 hex>.<shard 8 hex>/
//	    <segment id, 16 hex>.seg …   and the sidecars of localtier/wal
//	    IDENTITY                     the writer UUID, made with the directory
//	    uploads/                     ids of multipart uploads that have not ended
//
//	<Dir>/quarantine/<chain>.<writer uuid>.<n>/
//	    a shard directory that did not continue its chain, with quarantine.json, the verdict
//	    on it, and salvage.json, how far its rows were appended again
//
// Each feature's state has a type of its own, which parts.go connects to the shard. Those that
// can stand alone are packages in the internal folder, and reach the shard through small interfaces.
//
// The steps, in their order, and the file of each:
//
//	open       open.go recovers the directory; take.go looks at the chain and decides:
//	           resume.go (it goes on, or takes the chain back from a taker that never
//	           began), acquire.go and fence.go (an empty one), carriedslot.go (what a lost
//	           directory carried), reconcile.go (set aside), judge.go (what of it the
//	           chain has); unchecked.go resumes while the bucket is unreachable
//	append     append.go explains the pipeline, and has its first steps; retries.go and
//	           internal/originals answer retries; admit.go and refusal.go refuse; condition.go
//	           and internal/condition check IfLast; enqueue.go writes, under the lock of
//	           sequencer.go; ack.go waits for durability, and partly.go reports a partial
//	           append; sharedwrite.go does all this for many streams; internal/sealing seals
//	           early for those who wait
//	topics     internal/kafka/stored/partitions has Kafka's rules; partitions.go applies them to an
//	           append, and partitionlog.go is their access to a shard; topiclog.go routes for the
//	           Kafka listener; produce.go and import.go take its batches through the pipeline
//	mirror     internal/mirroring sends and waits; mirror.go connects it to the writer;
//	           mirrorreplay.go is the new owner's part
//	publish    publisher.go is the loop; parcel.go the bundle and its create-once PUT
//	           (uploads.go remembers those that have not ended), verdict.go what a 412
//	           means, and the absorb; copies.go the copies that a bucket missed;
//	           finish.go the CHECKPOINT
//	outage     storer.go uploads and acknowledges while the publisher waits for the catalog, with
//	           the guards in storercheck.go; placed.go has the slots that both share; storelevel.go
//	           decides when that is allowed; ownslot.go holds back a resumed term until it has a slot
//	keep       lease.go; hydrate.go brings slots back; housekeep.go unlinks
//	           what is published, and not held (holds.go); retention.go gives up
//	read       index.go and frames.go: where rows lie; scan.go and pass.go read a segment
//	           through for it; read.go and framesource.go a stream, shardscan.go a shard;
//	           tail.go waits for the next; readonly.go without owning it
//	consumers  consumers.go makes, acknowledges and removes, consumerspull.go pulls;
//	           consumerspublish.go publishes a new consumer before it is used;
//	           carried.go is what every SegmentStart repeats of them and of producers
//	aside      quarantine.go lists, quarantineremove.go gives up, quarantineroom.go weighs,
//	           salvage.go and internal/salvage append again what was not deleted since;
//	           internal/marks lets a new owner report rows that may be left on the old disk
//	assign     auto.go joins and leaves the automatic writers; autoloop.go and autojobs.go act
//	           on internal/assign; automove.go takes and hands over; autoclaim.go records
//	           local acknowledgements; shardset.go is the changing set of shards
//	end        close.go: seal, publish, absorb, release; topology.go: the same for an epoch,
//	           and the closing of a chain
//
// Who waits for whom: an append for the log's committer, and for `shared` for the
// publisher; the publisher for bucket and catalog. state.go holds what they share, api.go,
// config.go, errors.go and status.go what callers see of it; disk.go is how full the disk is,
// trace.go who watches.
//
// What an acknowledgement means. AckLocal: the row's frame was fsynced on this
// disk while the lease was good. AckShared: its slot stands in the bucket and was
// absorbed under the catalog's guards, or stored (see storer); it survives this process and this disk.
// AckMirrored: the frame was fsynced and copied to the catalog, or else as AckShared.
// Never from memory. An append that ends in an error may still have become
// durable; one that ends in a refusal (NotOwnerError, BackpressureError, NameError,
// ErrTooLarge) has not.
//
// What the index costs. It has places, no rows: 16 bytes a frame, so at most that a
// row (16.1 measured over a million one-row frames, in 1 stream and in 10,000 alike),
// and some 115 bytes a stream and segment for the stream's name and chain. A shard holds
// at most 8 Mi frames of it (128 MiB); what is not used goes first and is made again from
// the file. A seq is found in O(log n), of the shard as of one stream.
//
// What else a shard holds in memory: at most two segments of bytes that wait for the disk
// (localtier/wal), 10,000 consumers and 10,000 producers, slots while they are published
// (bounded per writer, see uploadahead.go) or brought back (Config.Hydrating), and one pull
// of 16 MiB for each that is under way. On disk: Config.MaxUnpublished of what the bucket
// does not have, Config.ConsumerHoldMax of what it has, and the spare files of the log.
//
// What it does not do. It deletes nothing in the bucket; it does not delete what is in
// quarantine and not proven absorbed; it does not give up rows by itself, but by the
// epoch's policy. It has no second copy of a row that only one disk has: that is what
// AckMirrored and AckShared are for.
package localtier
