package main

import (
	"context"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
)

// serve replaces operations.go for an earlier client. It has only what the benchmark of cycles needs.
func serve(ctx context.Context, r request) (object, error) {
	if r.Op == "cycles" {
		return cycles(ctx, find[*tenure.Client](&objects, r.Client), r), nil
	}
	c, err := tenure.New(tenure.Config{URLs: r.URLs, APIKey: r.APIKey, CA: r.CA, Discovery: tenure.Off})
	objects.Store(r.ID, c)
	return object{}, err
}
