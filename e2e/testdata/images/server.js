const version = require("fs").readFileSync("version");
require("http").createServer((_, response) => response.end(version)).listen(process.env.PORT);
