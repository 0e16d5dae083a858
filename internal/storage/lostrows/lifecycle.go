package lostrows

// The kinds of events about a bucket's lifecycle rules. Their subject is the bucket's name.
const (
	// LifecycleEvent is the alarm for a rule that deletes or archives live objects.
	LifecycleEvent = "lifecycle"
	// LifecycleClearedEvent ends that alarm.
	LifecycleClearedEvent = "lifecycle-cleared"
)
