// A stand-in for the API.
import { createServer } from "node:http";

createServer((request, response) => {
  if (request.headers.authorization === "Bearer example-token")
    response.end(JSON.stringify({ owner: "payments" }));
  else response.writeHead(401).end();
}).listen(8080, "127.0.0.1", () => console.log("listening"));
