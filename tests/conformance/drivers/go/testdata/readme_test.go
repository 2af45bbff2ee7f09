// install-go puts this file beside the program of the Go client's README.
package main

import (
	"os"
	"regexp"
	"testing"

	"tenure.invalid/tenure.git/adapters/clients/go/tenuretest"
)

func TestProgram(t *testing.T) {
	server, err := tenuretest.Start()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	for _, name := range []string{"TENURE_API_KEY", "TENURE_CA", "TENURE_ZONE"} {
		t.Setenv(name, "")
	}
	t.Setenv("TENURE_URLS", server.URL)
	output, err := os.Create(t.TempDir() + "/output")
	if err != nil {
		t.Fatal(err)
	}
	stdout := os.Stdout
	os.Stdout = output
	main()
	os.Stdout = stdout
	said, err := os.ReadFile(output.Name())
	if !regexp.MustCompile(`^deploying under fence [1-9]\d*\n$`).Match(said) {
		t.Fatalf("it printed %q (%v)", said, err)
	}
}
