export { fileStorage } from "./node/storage.js";
