package records

// Size describes some chunks of a partition.
type Size struct {
	Sent   int64 // by their producers; 0 if it was not recorded
	Stored int64 // in the bucket
}

// Counted returns what retention.bytes counts. Our framing and compression can take more space than the
// producer's, so chunks without a recorded size count as half of that space, and retention keeps more.
func (s Size) Counted() int64 {
	if s.Sent > 0 {
		return s.Sent
	}
	return s.Stored / 2
}

// Plus adds further chunks. Sent stays 0 unless one of them has it, so that nothing new is stored while
// older releases can use the deployment.
func (s Size) Plus(more Size) Size {
	sum := Size{Stored: s.Stored + more.Stored}
	if s.Sent > 0 || more.Sent > 0 {
		sum.Sent = s.Counted() + more.Counted()
	}
	return sum
}
