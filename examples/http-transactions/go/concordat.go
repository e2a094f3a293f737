package main

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"time"
)

// Concordat runs transactions over several databases. Any of the coordinators answers.
type Concordat struct {
	URLs  []string
	Token string
	HTTP  http.Client
}

// Database is a connection, and the name under which the coordinators know its database.
type Database struct {
	Name string
	*sql.Conn
}

type Answer struct {
	Txid, Outcome, Message string // the outcome is committed, aborted, or unknown if no coordinator could tell
	Retryable              bool
	Branches               []map[string]any // one for each database, in their order
}

// Transaction runs work in one transaction. An error means that it was rolled back.
func (c *Concordat) Transaction(databases []Database, work func(txid string) error) (Answer, error) {
	names := []string{}
	for _, database := range databases {
		names = append(names, database.Name)
	}
	tx := c.post("/v1/transactions", map[string]any{"participants": names})
	if tx.Txid == "" {
		return tx, errors.New(tx.Message)
	}
	err := tx.run(databases, "begin")
	if err == nil {
		err = work(tx.Txid)
	}
	if err == nil {
		err = tx.run(databases, "prepare")
	}
	path, body := "/v1/transactions/"+tx.Txid, map[string]any{"branches": tx.Branches}
	if err == nil {
		return c.post(path+"/commit", body), nil
	}
	for _, database := range databases {
		_, _ = database.ExecContext(context.Background(), "rollback")
	}
	return c.post(path+"/abort", body), err
}

func (tx Answer) run(databases []Database, step string) error {
	for i, branch := range tx.Branches {
		for _, statement := range branch[step].([]any) {
			if _, err := databases[i].ExecContext(context.Background(), statement.(string)); err != nil {
				return err
			}
		}
	}
	return nil
}

// post asks one coordinator after another until one answers. Repeats are harmless: the txid stays the same.
func (c *Concordat) post(path string, body any) (answer Answer) {
	text, _ := json.Marshal(body)
	for try := range 120 {
		request, _ := http.NewRequest("POST", c.URLs[try%len(c.URLs)]+path, bytes.NewReader(text))
		request.Header.Set("content-type", "application/json")
		if c.Token != "" {
			request.Header.Set("authorization", "Bearer "+c.Token)
		}
		answer = Answer{Outcome: "unknown", Retryable: true}
		if reply, err := c.HTTP.Do(request); err != nil {
			answer.Message = err.Error()
		} else {
			err = json.NewDecoder(reply.Body).Decode(&answer)
			reply.Body.Close()
			if err == nil && (reply.StatusCode < 300 || answer.Outcome != "unknown" || !answer.Retryable) {
				return answer
			}
		}
		log.Printf("%s: %s", request.URL.Host, answer.Message)
		time.Sleep(250 * time.Millisecond)
	}
	return answer
}
