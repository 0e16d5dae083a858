package lostrows

// The kinds of alarms that last as long as a bucket is unsafe. Their subject is the bucket's name.
const (
	// LifecycleEvent is the alarm for a rule that deletes or archives live objects.
	LifecycleEvent = "lifecycle"
	// DefectEvent is the alarm for a version of a store, or a kind of bucket, with a known defect.
	DefectEvent = "store-defect"
)

// ClearedSuffix turns the kind of such an alarm into that of the event that ends it.
const ClearedSuffix = "-cleared"
