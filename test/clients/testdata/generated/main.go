// This program uses the client that oapi-codegen makes of openapi.yaml. The test puts that client beside it.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"

	_ "github.com/oapi-codegen/runtime" // the client needs these two, so go mod tidy must keep them
	_ "go.yaml.in/yaml/v3"
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return v
}

func main() {
	ctx, url := context.Background(), os.Args[1]
	refused := must(must(NewClientWithResponses(url)).GetKeyWithResponse(ctx, "app/k", nil))
	fmt.Println("no token:", refused.ApplicationproblemJSON401.Code)

	c := must(NewClientWithResponses(url, WithRequestEditorFn(func(_ context.Context, r *http.Request) error {
		r.Header.Set("Authorization", "Bearer "+os.Getenv("SETT_TOKEN"))
		return nil
	})))
	fmt.Println("status:", must(c.GetStatusWithResponse(ctx, nil)).JSON200.Disk.FreeBytes > 0)
	useKeys(ctx, c)
	useQueue(ctx, c)
}

func useKeys(ctx context.Context, c *ClientWithResponses) {
	const key = "app/a b?ü"
	put := func(key string, p *PutKeyParams) *PutKeyResponse {
		return must(c.PutKeyWithBodyWithResponse(ctx, key, p, "application/json", strings.NewReader("[1]")))
	}
	fmt.Println("put:", put(key, &PutKeyParams{Ttl: new("1h")}).StatusCode())
	fmt.Println("put again:", put(key, &PutKeyParams{IfMatch: new(`"1"`)}).ApplicationproblemJSON412.Code)
	fmt.Println("put elsewhere:", put("other", nil).ApplicationproblemJSON403.Code)
	item := must(c.GetKeyWithResponse(ctx, key, &GetKeyParams{Accept: new("application/json")})).JSON200
	fmt.Println("get:", *item.Key, *item.Value, *item.ContentType, item.ExpiresAt != nil)

	incr := &ChangeKeyParams{Op: "incr", By: new(int64(1) << 40)}
	fmt.Println("incr:", string(must(c.ChangeKeyWithBodyWithResponse(ctx, "app/n", incr, "", nil)).Body))
	page := must(must(c.ListKeysWithResponse(ctx, &ListKeysParams{Prefix: new("app/")})).JSON200.AsPage())
	fmt.Println("list:", page.Count, *page.Items[1].Key)

	var get Operation
	if err := json.Unmarshal([]byte(`{"get":{"key":"app/n"}}`), &get); err != nil {
		log.Panic(err)
	}
	txn := Txn{If: &[]Condition{{Key: new(key), Exists: new(true)}}, Then: &[]Operation{get}}
	result := must(c.TransactWithResponse(ctx, nil, txn)).JSON200
	fmt.Println("txn:", result.Succeeded, *result.Results[0].Get.Value)
	fmt.Println("delete:", must(c.DeleteKeyWithResponse(ctx, key, nil)).StatusCode())
}

func useQueue(ctx context.Context, c *ClientWithResponses) {
	var grant GrantLeaseJSONRequestBody
	if err := grant.Ttl.FromTTL0("1h"); err != nil {
		log.Panic(err)
	}
	lease := must(c.GrantLeaseWithResponse(ctx, nil, grant)).JSON201.Id
	must(c.AddJobWithBodyWithResponse(ctx, "app/q", nil, "text/plain", strings.NewReader("work")))
	job := must(c.TakeJobWithResponse(ctx, "app/q", &TakeJobParams{Lease: &lease})).JSON200
	finished := must(c.FinishJobWithResponse(ctx, "app/q", &FinishJobParams{Id: *job.Id, Fence: job.Fence}))
	fmt.Println("job:", *job.Value, finished.StatusCode())
}
