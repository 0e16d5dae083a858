package assign

// NoteBucketFailure records that this member cannot reach the bucket at present.
func (p *Planner) NoteBucketFailure() { p.bucketFailed = true }

// timeStall sets when a stall costs a member its shards. q still has the record that precedes m.
// Only an outage of the bucket excuses a stall, and only until the member has recovered from it.
func (p *Planner) timeStall(q *peer, m Member, afterOutage, interrupted bool) {
	beat := m.Version != q.Version
	if beat && !m.Unfit {
		q.stallDeadline = p.clock + stalledWait
	}
	if !q.Stalled || q.stallOutdated || interrupted {
		q.stallDeadline = max(q.stallDeadline, p.clock+stalledWait)
	}
	if afterOutage && p.bucketFailed {
		q.stallDeadline = p.clock + reconnectWait
	}
	if afterOutage || beat {
		q.stallOutdated = afterOutage
	}
}
