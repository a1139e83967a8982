//! The adapter of rslock. Protocol: docs/fault-injection.md#adapters.
use rslock::{Lock, LockManager};
use serde_json::{json, Value};
use std::io::BufRead;
use std::time::{Duration, Instant};

struct Adapter {
    started: Instant,
    manager: LockManager,
    lock: Option<Lock>,
}

impl Adapter {
    fn now(&self) -> f64 {
        self.started.elapsed().as_secs_f64() * 1e3
    }

    /// README, "Usage". `acquire` retries forever, so it is cancelled at the caller's deadline.
    async fn answer(&mut self, request: &Value) -> Result<Value, String> {
        let millis = |name: &str| Duration::from_millis(request[name].as_u64().unwrap_or(0));
        match request["do"].as_str().unwrap_or("") {
            "hello" => {
                let servers = request["servers"].as_array().ok_or("no servers")?;
                let urls = servers.iter().filter_map(Value::as_str).map(String::from);
                self.manager = LockManager::new(urls.collect());
                Ok(json!({"name": "rslock", "version": "0.10.0", "can": ["extend", "quorum"]}))
            }
            "acquire" => {
                let key = request["key"].as_str().unwrap_or("").as_bytes();
                let asked = self.manager.acquire(key, millis("ttlMs"));
                let guard = tokio::time::timeout(millis("waitMs"), asked).await;
                let guard = guard.map_err(|_| "not acquired in time")?.map_err(|error| error.to_string())?;
                Ok(self.hold(guard.lock))
            }
            "extend" => {
                let lock = self.lock.take().ok_or("no lock")?;
                let extended = self.manager.extend(&lock, millis("ttlMs")).await;
                self.lock = Some(lock);
                extended.map(|next| self.hold(next)).map_err(|error| error.to_string())
            }
            "release" => {
                self.lock.take().ok_or("no lock")?.release().await;
                Ok(json!({}))
            }
            _ => Ok(json!({})),
        }
    }

    fn hold(&mut self, lock: Lock) -> Value {
        let until = self.now() + lock.validity_time as f64;
        self.lock = Some(lock);
        json!({ "until": until })
    }
}

#[tokio::main]
async fn main() {
    let manager = LockManager::new(vec!["redis://127.0.0.1/"]);
    let mut adapter = Adapter { started: Instant::now(), manager, lock: None };
    for line in std::io::stdin().lock().lines().map_while(Result::ok) {
        let request: Value = serde_json::from_str(&line).expect("a request in JSON");
        let (ok, mut reply) = match adapter.answer(&request).await {
            Ok(reply) => (true, reply),
            Err(why) => (false, json!({ "why": why })),
        };
        reply["id"] = request["id"].clone();
        reply["ok"] = json!(ok);
        reply["at"] = json!(adapter.now());
        println!("{reply}");
    }
    std::process::exit(0);
}
