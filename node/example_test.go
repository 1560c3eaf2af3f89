package node_test

import (
	"context"
	"fmt"
	"os"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
)

// A program runs a cluster of one, and uses it through the client. The client waits until the node is ready.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "sett")
	exitOn(err)
	defer os.RemoveAll(dir)

	n, err := node.Open(ctx, config.Config{DataDir: dir, HTTPAddr: "127.0.0.1:0"}, node.Options{})
	exitOn(err)
	defer func() { exitOn(n.Shutdown(ctx)) }()
	c, err := client.New(client.Config{Endpoints: []string{n.HTTPAddr()}})
	exitOn(err)
	defer c.Close()

	_, err = c.Put(ctx, "greeting", []byte("hello"), client.WriteOptions{})
	exitOn(err)
	item, _, err := c.Get(ctx, "greeting", kv.ReadOptions{})
	exitOn(err)
	fmt.Printf("%s\n", item.Value)
	// Output: hello
}

func exitOn(err error) {
	if err != nil {
		panic(err)
	}
}
