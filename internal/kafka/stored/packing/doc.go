// Package packing records whether a deployment may store packed frames, which releases up to 0.3.0
// cannot read. Their readers of the bucket cannot be detected, so a deployment that one of those
// releases created needs the operator's consent. A new one starts with its first compressed batch.
package packing
