package node

import (
	"testing"
	"time"
)

func TestBucketID(t *testing.T) {
	at := time.Unix(1000, 0)
	if a, b := bucketID("d", "express", at, "s3://a", true), bucketID("d", "express", at.Add(time.Millisecond), "s3://b", true); a != b {
		t.Error("one bucket by two URLs is one")
	}
	if a, b := bucketID("d", "express", at, "s3://a", false), bucketID("d", "express", at, "s3://b", false); a == b {
		t.Error("two buckets of a set are two")
	}
	if a, b := bucketID("d", "express", at, "s3://a", true), bucketID("d", "express", at.Add(time.Hour), "s3://a", true); a == b {
		t.Error("a bucket and its copy are two")
	}
	if a, b := bucketID("d", "express", at, "file:///a", true), bucketID("d", "express", at, "file:///b", true); a == b {
		t.Error("a directory and its copy are two")
	}
}
