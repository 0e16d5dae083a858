// Package streambatch chooses between a catalog operation and its batch form. It also has the rule
// by which every catalog expires events.
package streambatch
