package kafka

// measureACLs is measureAlteration for CreateAcls and DeleteAcls, which have the same shape. A
// migration sends all ACLs of a cluster in one request.
func measureACLs(r reader, version int16, flexible bool) (elements int, plain bool) {
	for n := r.length(4, flexible); n != 0 && !r.failed; n-- {
		r.take(1)                         // the resource's type
		r.nullable(r.length(2, flexible)) // its name
		if version > 0 {
			r.take(1) // the pattern type
		}
		r.nullable(r.length(2, flexible)) // the principal
		r.nullable(r.length(2, flexible)) // the host
		r.take(2)                         // the operation and the permission
		r.refuseTags(flexible)
		elements++
	}
	r.refuseTags(flexible)
	return elements, !r.failed
}
