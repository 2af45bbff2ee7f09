// The repository has no public address, and no host has a name in .invalid.
// README.md shows how to install the module.
module tenure.invalid/tenure.git/adapters/clients/go

// The first version with runtime.AddCleanup, which notices a forgotten lock.
go 1.24
