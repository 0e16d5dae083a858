package check

// topicFact is the Kafka topic of a deleted row. Its name is empty unless the stream is a partition.
type topicFact struct {
	name   string
	exists bool
}

// partitionRowIs names what can have deleted a record.
func (f *RowFacts) partitionRowIs(e *Explanation) {
	emptied := f.Tip.Less(f.Own)
	if emptied && !f.topic.exists {
		e.is(IsDeleted, "its topic %q was deleted; readers skip it", f.topic.name)
		return
	}
	e.is(IsTrimmed, "deleted from its partition (live from %s); readers skip it", f.Own)
	e.why("the cause is retention, DeleteRecords, strandline trim, or the deletion of an earlier topic named %q; see strandline events", f.topic.name)
}
